# shellcheck shell=bash
# shellcheck disable=SC2086 # Some variables hold several arguments.
v2=0 v3=0
issue() {
  soon gryadkactl put lock x
  local index revision
  index=$(curl -fsS -XPUT 127.0.0.1:2379/v2/keys/lock -d value=x | grep -oP 'modifiedIndex":\K\d+' | head -1)
  revision=$(etcdctl put lock x -w fields | sed -n 's/^"Revision" : //p')
  ((index > v2 && revision > v3 && index < 2 ** 52 && revision < 2 ** 52))
  v2=$index v3=$revision
}
member --enable-v2; issue; gryadkactl backup first
fresh etcd --enable-v2; soon etcdctl get k; gryadkactl backup --etcd 127.0.0.1:2379 without-v3
for file in first first second second first without-v3 without-v3; do
  member --enable-v2; gryadkactl restore $file; issue
  [[ -e second ]] || gryadkactl backup second
done
end $server; cp -a data copy
for _ in 1 2; do
  rm -r data; cp -a copy data
  start gryadka-etcd --enable-v2 --force-new-cluster; issue; end $server
done
server=; member --enable-v2; gryadkactl restore first --bump-index 0
(($(etcdctl put lock x -w fields | sed -n 's/^"Revision" : //p') < 10))
