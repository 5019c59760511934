# shellcheck shell=bash
# shellcheck disable=SC2086 # Some variables hold several arguments.
gryadka-etcd --enable-v2 2>server.log &
gryadkactl status --wait 100s
gryadkactl put k v; gryadkactl v3 put k v
exec 3> >(:); wait $!
for words in 'top --every 10ms' 'status --watch 1h' 'status --watch 1h -w json' \
    'watch k --initial' 'v3 watch k --rev 1' 'elect e --observe' 'v3 elect e --observe'; do
  gryadkactl $words >&3
  if gryadkactl $words >/dev/full 2>out; then exit 1; fi
  grep 'cannot be written' out
done
perseus run --endpoints 127.0.0.1:2379 >&3
[[ $(gryadkactl top --every 10ms --count 3 | grep -c ^node) == 3 ]]
[[ $(gryadkactl status --watch 10ms | grep -cm3 ^node) == 3 ]]
