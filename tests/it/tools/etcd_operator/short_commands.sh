# shellcheck shell=bash
member 1 --enable-v2=false
gryadkactl put a/1 one
gryadkactl put a/2 two --ttl 1h
[[ $(etcdctl get a/1 --print-value-only) == one && $(gryadkactl ls a/ | xargs) == 'a/1 a/2' ]]
gryadkactl get a/2 -w json | grep '"lease"'
head -c 1200000 /dev/urandom >large
gryadkactl put large @large
gryadkactl get large -o copy
cmp large copy

gryadkactl watch --prefix w/ --count 1 >events &
until grep $'^set\tw/1\tx$' events; do etcdctl put w/1 x; done
gryadkactl lock job -- etcdctl get --prefix job/ --keys-only | grep '^job/'
exits 4 job gryadkactl lock job -- gryadkactl v3 lock job --wait 0s -- true
gryadkactl elect boss me -- sleep 1000 &
gryadkactl elect boss --observe >leaders &
eventually grep $'\tme$' leaders

for words in 'ls --all' 'del a --recursive --yes' 'watch a --recursive' 'watch a --initial' 'cas a/1 one 1' 'incr n' \
  'put a/1 lost -w table' 'del a/1 -w table'; do
  # shellcheck disable=SC2086 # These are several arguments.
  exits 2 'only for v2 keys' gryadkactl $words --endpoints 127.0.0.1:2379
done
[[ $(gryadkactl get a/1) == one ]]
gryadkactl del a/1
exits 3 'does not exist' gryadkactl get a/1
exits 2 'no nodes' gryadkactl del a/ --prefix --yes
exits 2 'pass --yes' gryadkactl del a/ --prefix --endpoints 127.0.0.1:2379
[[ $(gryadkactl del a/ --prefix --yes --endpoints 127.0.0.1:2379) == 1 ]]

# Where v2 is on, nothing changes.
member 2 --enable-v2
gryadkactl put k v2 --endpoints 127.0.0.2:2379
[[ -z $(etcdctl get k --endpoints 127.0.0.2:2379) ]]
exits 2 'only for v3 keys' gryadkactl del k --prefix --yes --endpoints 127.0.0.2:2379
exits 2 'only for v3 keys' gryadkactl watch k --prefix --endpoints 127.0.0.2:2379

# A user without the role root gets v3 too.
etcdctl role add app
etcdctl role grant-permission app --prefix readwrite app/
etcdctl user add ann:secret
etcdctl user grant-role ann app
etcdctl user add root:secret
etcdctl auth enable
gryadkactl put app/k mine --user ann:secret
[[ $(gryadkactl get app/k --user ann:secret) == mine ]]
exits 1 'permission denied' gryadkactl get large --user ann:secret
exits 2 'the login is wrong' gryadkactl watch --prefix app/ --user ann:wrong
