# shellcheck shell=bash
# shellcheck disable=SC2086 # Some variables hold several arguments.
member; etcdctl put k secret; etcdctl user add ann:x; protect
gryadkactl backup saved --user root:tulip; zstdcat saved | grep '^{"v3' >lines
etcdctl auth disable --user root:tulip; etcdctl user delete ann; etcdctl del k
fails --allow-open gryadkactl restore saved --merge keep
fails --allow-open gryadkactl revert k --from saved --yes
gryadkactl restore saved --merge keep --allow-open; [[ $(etcdctl user list) == root ]]
for words in 'saved --merge keep' 'saved --merge replace --prefix k' '--lines lines'; do
  member; fails --allow-open gryadkactl restore $words; found=$(etcdctl get k); [[ ! $found ]]
  gryadkactl restore $words --allow-open
  users=$(etcdctl user list); [[ $(gryadkactl v3 get k) == secret && ! $users ]]
  member; protect; gryadkactl restore $words --user root:tulip
  [[ $(etcdctl user list --user root:tulip) == root ]]
done
revert() { gryadkactl revert k --from saved --yes "$@"; }
member; fails --allow-open revert; found=$(etcdctl get k); [[ ! $found ]]
revert --allow-open; [[ $(gryadkactl v3 get k) == secret ]]
member; protect; revert --user root:tulip
