# shellcheck shell=bash
# shellcheck disable=SC2086 # Some variables hold several arguments.
# shellcheck disable=SC2154 # The test defines some variables before it runs this script.
save() {
  gryadkactl backup own; gryadkactl backup --etcd "$ETCDCTL_ENDPOINTS" single
  gryadkactl export-etcd exported; gryadkactl import-etcd "$ETCDCTL_ENDPOINTS" --output imported
  kill $server; wait $server || true
  env -C data gryadka-etcd snapshot save ../offline
  start gryadka-etcd; soon etcdctl get k
  for file in own single exported imported offline; do kept $file $1; done
}
has_keys() {
  for file in {own,single,exported,imported,offline}$1; do
    [[ $(gryadkactl backup --verify "$file") == "$2 keys" ]]
  done
}
ln -s target own
kept() { [[ $(find . -name "${1/own/target}.kept-*" | wc -l) == "$2" ]]; }
ln -s target.kept-1 own.kept-1; ln -s target.kept-2 own.kept-2; ln -s target.kept-3 own.kept-3
member; save 0; save 0; has_keys '' 0
etcdctl put a 1; save 0
end $server; cp -a data early; start gryadka-etcd; soon etcdctl put b 1
save 0

# The cluster goes back, then loses its keys, and then is replaced.
end $server; rm -r data; mv early data; start gryadka-etcd; soon etcdctl get a
save 1; has_keys .kept-1 2
etcdctl del a; save 2; save 2; has_keys .kept-2 1
member; for key in a b c d; do etcdctl put $key 1; done
save 3; save 3; has_keys '' 4; has_keys .kept-1 2
[[ -L own ]]
