# shellcheck shell=bash
fresh etcd --enable-v2; soon etcdctl put only-v3 1
curl -fsS -XPUT 127.0.0.1:2379/v2/keys/k -d value=v
for _ in 1 2; do gryadkactl backup --etcd 127.0.0.1:2379 saved; done; kept saved 0
fresh etcd --enable-v2; soon etcdctl get k
gryadkactl backup --etcd 127.0.0.1:2379 saved
[[ $(gryadkactl backup --verify saved.kept-1) == '1 keys' ]]
