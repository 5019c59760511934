# shellcheck shell=bash
# shellcheck disable=SC2034 # The scripts that the test appends use the variables.
etcd --{listen,advertise}-client-urls=http://127.0.0.1:12379 --bcrypt-cost=4 \
  --listen-peer-urls=http://127.0.0.1:12380 2>etcd.log &
(ETCDCTL_ENDPOINTS=127.0.0.1:12379; soon etcdctl put k secret; protect)
import() { gryadkactl import-etcd 127.0.0.1:12379 --source-user root:tulip "$@"; }
member; import --output saved
fails --allow-open import --into 127.0.0.1:2379
fails --allow-open gryadkactl restore saved
[[ ! $(etcdctl get k) ]]
import --into 127.0.0.1:2379 --allow-open
echo rose >password; member --root-password-file=../password --await-restore
GRYADKA_TOKEN=root:rose import --into 127.0.0.1:2379
fails 'user name is empty' etcdctl get k
