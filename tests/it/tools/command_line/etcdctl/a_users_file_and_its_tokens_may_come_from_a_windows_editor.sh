# shellcheck shell=bash
token=$(gryadkactl user ann users.json --role admin)
sed -i '1s/^/\xef\xbb\xbf/; s/$/\r/' users.json
printf '\xef\xbb\xbf%s\r\n' "$token" >token
raftkvd --port 2379 --users users.json 2>server.log &
GRYADKA_TOKEN=$(<token) gryadkactl put k v
gryadkactl v3 put k v --user "ann:$(<token)"
export ETCDCTL_USER=ann:$token
gryadkactl get k --endpoints 127.0.0.1:2379
ETCDCTL_ENDPOINTS=127.0.0.1:1 fails 401 gryadkactl get k --endpoints 127.0.0.1:2379

sed 's|"nodes"|"users": "users.json", &|' "$ROOT/configs/gryadka-locks-cluster.json" >c.json
for file in $(gryadkactl deploy c.json); do gryadka "$file" 2>>server.log & done
gryadkactl status --cluster c.json --wait 100s
[[ $(redis-cli -p 8051 -a "$(<token)" SET k v) == OK ]]
