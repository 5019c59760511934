# shellcheck shell=bash
gryadkactl deploy "$ROOT/configs/gryadka-locks-cluster.json" --out .
for node in p1 p2 p3; do gryadka $node.json 2>$node.log & done
export GRYADKA_CLUSTER=$ROOT/configs/gryadka-locks-cluster.json
gryadkactl status --wait 100s
gryadkactl put app/color green
gryadkactl put app/_hidden x
printf '\xff\xff' | gryadkactl put photo -
redis-cli -p 8051 set visits 1

# A key counts as its name and its value.
sizes() { gryadkactl du "$@" | awk 'NR > 1 { print $1, $2, $NF }' | xargs; }
[[ $(sizes) == '2 28 /app/ 1 14 /redis/ 1 8 /photo 4 50 (total)' ]]
for prefix in app/c /app/c; do [[ $(sizes $prefix) == '1 15 /app/color 1 15 (total)' ]]; done
for prefix in /none/ /photo/a/b /a//b/ /../ $'\xff/'; do [[ $(sizes "$prefix") == '0 0 (total)' ]]; done

gryadkactl backup monday
gryadkactl put app/_hidden y
printf '\xff\xfe' | gryadkactl put photo -
gryadkactl put size 10
redis-cli -p 8051 expire visits 100000
gryadkactl backup tuesday
unset GRYADKA_CLUSTER
cat >expected <<'END'
v2 key "/app/_hidden": the values differ
v2 key "/photo": the values differ
v2 key "/redis/visits": a TTL only in B
v2 key "/size": only in B
4 differences in 5 v2 keys, 0 v3 keys at revision 1, and the leases, users and roles.
END
for side in tuesday 127.0.0.1:8001; do
  exits 1 differences gryadkactl compare monday $side
  diff expected out
  exits 0 '^No differences in 1 v2 keys' gryadkactl compare monday $side --prefix app/c
done
exits 0 '^No differences in 5 v2 keys' gryadkactl compare 127.0.0.1:8002 tuesday

mkdir archive
exits 2 'name one of its .backup files' gryadkactl compare archive tuesday
exits 2 'monday: --from needs an archive' gryadkactl history size --from monday
