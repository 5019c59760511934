# shellcheck shell=bash
cp "$ROOT/configs/gryadka-locks-cluster.json" old.json
sed -E 's|^  "nodes": \{|& "p4": {"listen": {"client": "127.0.0.1:8004", "peer": "127.0.0.1:8104", "admin": "127.0.0.1:8204"}},|
  s|^  "acceptors": \{|& "a4": {"node": "p4", "storage": {"embedded": {}}},|
  s|^  "proposers": \{|& "p4": {"node": "p4", "acceptors": ["a1", "a2", "a3"], "quorum": {"read": 2, "write": 2}},|' \
  old.json >new.json
gryadkactl deploy old.json --out .
for node in p1 p2 p3; do gryadka $node.json 2>$node.log & done
gryadkactl status --cluster old.json --wait 100s
gryadkactl deploy new.json p4 --out .
gryadka p4.json 2>p4.log &
added=$!
eventually gryadkactl acceptors grow a4 --cluster new.json
reports=(status 'top --count 1 --every 10ms' scrub 'upgrade status' clients)
# shellcheck disable=SC2086 # A report has several arguments.
report() { gryadkactl $1 --endpoints "$2" --dial-timeout 20s; }

# p1 has its old file, and learns the new node's client address from that node.
eventually exits 0 '^p4 ' report status 127.0.0.1:8001
for words in "${reports[@]}"; do
  eventually exits 0 '' report "$words" 127.0.0.1:8001
done

# After a restart, p1 cannot learn it while p4 is down.
kill "$added"
wait "$added"
kill %1
wait %1
gryadka p1.json 2>p1.log &
for words in status clients; do
  eventually exits 1 'a4.*client address' report "$words" 127.0.0.1:8001
done
