# shellcheck shell=bash
# p4 runs only a proposer.
sed -E 's|^  "nodes": \{|& "p4": {"listen": {"client": "127.0.0.1:8004", "peer": "127.0.0.1:8104", "admin": "127.0.0.1:8204"}},|
  s|^  "proposers": \{|& "p4": {"node": "p4", "acceptors": ["a1", "a2", "a3"], "quorum": {"read": 2, "write": 2}},|' \
  "$ROOT/configs/gryadka-locks-cluster.json" >c.json
gryadkactl deploy c.json --out .
for node in p1 p2 p3 p4; do gryadka $node.json 2>$node.log & done
gryadkactl status --cluster c.json --wait 100s
reports=(status 'top --count 1 --every 10ms' scrub 'upgrade status' clients)
# shellcheck disable=SC2086 # A report has several arguments.
report() { gryadkactl $1 --endpoints 127.0.0.1:8001 --dial-timeout 20s; }

# Without its acceptor, the node still serves clients, so it is covered while it runs.
gryadkactl acceptors shrink a3 --cluster c.json
eventually exits 0 '"isRemoved":true' curl -s 127.0.0.1:8001/v2/members
eventually exits 0 '^p3 ' report status
kill -9 %3
for words in "${reports[@]}"; do eventually exits 0 '' report "$words"; done
eventually exits 0 '^p2 ' report status
grep '^p3 ' out && exit 1

# A node that has never had an acceptor, or still has one, must run.
kill -9 %4
eventually exits 1 '^not ready: p4$' report status
kill -9 %2
eventually exits 1 '^not ready: .*p2' report status
