# shellcheck shell=bash
set -x
echo 127.0.0.1 localhost p1 p2 p3 >hosts; mount --bind hosts /etc/hosts
echo 'hosts: files' >nsswitch; mount --bind nsswitch /etc/nsswitch.conf
sed -E 's|"data/(p.)"|&, "host": "\1"|' "$ROOT/configs/gryadka-locks-cluster.json" >c.json
gryadkactl deploy c.json --out .
for node in p1 p2 p3; do gryadka $node.json 2>$node.log & done
gryadkactl status --cluster c.json --wait 100s
gryadkactl acceptors shrink a3 --cluster c.json
echo 127.0.0.1 localhost p1 >hosts
until grep -q 'cannot resolve p3' p1.log && grep -q 'cannot resolve p2' p1.log; do sleep 1; done
shown=$(gryadkactl status --endpoints 127.0.0.1:8001 || true)
[[ $shown == *'p2 does not resolve'* && $shown != *'p3 does not resolve'* ]]
