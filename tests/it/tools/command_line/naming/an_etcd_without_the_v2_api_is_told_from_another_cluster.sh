# shellcheck shell=bash
# shellcheck disable=SC2086 # Some variables hold several arguments.
# shellcheck disable=SC2154 # The test defines some variables before it runs this script.
etcd --enable-v2=false --{listen,advertise}-client-urls=http://127.0.0.1:2379,http://127.0.0.2:2379 2>etcd.log &
until etcdctl put k v; do ((SECONDS < 100)); done
for words in 'v3 put k lost' 'backup saved' status; do
  fails 'cluster ID mismatch' gryadkactl $words --endpoints 127.0.0.1:2379,"$production" --dial-timeout 100s
done
gryadkactl v3 del k --prefix --yes --endpoints 127.0.0.1:2379,localhost:2379 --dial-timeout 100s 2>out
grep "using cluster $(grep -oP 'member \w+ .* to cluster \K\w+|"cluster-id":"\K\w+' etcd.log | head -1) at" out
export ETCDCTL_ENDPOINTS=127.0.0.2:2379
rejects 'but ETCDCTL_ENDPOINTS names cluster' v3 put k lost --dial-timeout 100s
GRYADKA_ENDPOINTS=127.0.0.1:2379 gryadkactl v3 put k v --dial-timeout 100s
