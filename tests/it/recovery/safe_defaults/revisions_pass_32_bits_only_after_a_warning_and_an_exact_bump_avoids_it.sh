# shellcheck shell=bash
# shellcheck disable=SC2086 # Some variables hold several arguments.
# shellcheck disable=SC2154 # The test defines some variables before it runs this script.
revision() { etcdctl get k -w fields | sed -n 's/^"Revision" : //p'; }
index() { curl -fsS -XPUT 127.0.0.1:2379/v2/keys/k -d value=x | grep -oP 'modifiedIndex":\K\d+' | head -1; }
warnings() { "${@:2}" >out 2>&1; cat out; [[ $(grep -c '32 bits.*--exact-bump' out) == "$1" ]]; }
recover() { end $server; : >server.log; start gryadka-etcd --force-new-cluster "$@"; soon etcdctl get k; }

member --enable-v2; etcdctl put k 1; index; gryadkactl backup small
member --enable-v2
fails 'cannot be used with' gryadkactl restore small --exact-bump 1 --bump-index 1
warnings 1 gryadkactl restore small --dry-run
warnings 1 gryadkactl restore small --dry-run --bump-index 1000
warnings 1 gryadkactl restore small --dry-run --exact-bump 3000000000
warnings 0 gryadkactl restore small --dry-run --bump-index 0
(($(revision) == 1))
warnings 0 gryadkactl restore small --exact-bump 1000
(($(revision) == 1002 && $(index) > 1000 && $(index) < 1100))

# The member is killed, so these writes may be only in its Raft log.
for value in {1..10}; do etcdctl put k $value; done
recover --exact-bump 5
(($(revision) == 1017))
warnings 0 cat server.log
end $server; start gryadka-etcd; soon etcdctl get k
recover
(($(revision) > 2 ** 32))
warnings 1 cat server.log

# Revisions that have passed the limit before cause no warning.
gryadkactl backup large
member --enable-v2; warnings 0 gryadkactl restore large
member --enable-v2; warnings 1 gryadkactl restore small --bump-index 1000
(($(revision) > 2 ** 32))
