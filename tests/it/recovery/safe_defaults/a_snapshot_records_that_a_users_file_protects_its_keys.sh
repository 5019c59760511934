# shellcheck shell=bash
# shellcheck disable=SC2086 # Some variables hold several arguments.
token=$(gryadkactl user ops users.json --role admin)
fresh raftkvd --port 2379 --users ../users.json
soon env GRYADKA_TOKEN=$token gryadkactl v3 put k secret
GRYADKA_TOKEN=$token gryadkactl export-etcd saved
member; fails --allow-open gryadkactl restore saved; [[ ! $(etcdctl get k) ]]
mkdir unused; fails 'users file' gryadka-etcd snapshot restore saved --data-dir unused
