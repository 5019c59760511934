# shellcheck shell=bash
member 1 --enable-v2
etcdctl put /app/a 1
gryadkactl backup before
gryadkactl put app/b "$(printf %100s x)"
gryadkactl backup after
keyspaces() { gryadkactl du "$@" | awk 'NR > 1 { print $1, $(NF - 1), $NF }' | xargs; }
[[ $(keyspaces) == '1 v2 /app/ 1 v3 /app/ 2 B (total)' ]]
[[ $(gryadkactl du -w json | grep -o '"keyspace": "v."' | xargs) == 'keyspace: v2 keyspace: v3' ]]
exits 1 '^v2 key "/app/b": only in B$' gryadkactl compare before 127.0.0.1:2379
exits 0 '^No differences in 1 v2 keys, 1 v3 keys' gryadkactl compare after 127.0.0.1:2379
exits 0 '^No differences in 1 keys' gryadkactl compare before after --v3-only
curl -fsS -XPUT 127.0.0.1:2379/v2/keys/empty -d dir=true
exits 1 '^v2 directory "/empty/": only in B$' gryadkactl compare after 127.0.0.1:2379

# The member keeps its v2 keys when it no longer serves them.
kill %1
wait
member 1
etcdctl get /app/a
exits 1 'stores some, but lacks --enable-v2; --v3-only' gryadkactl du
exits 2 'stores some, but lacks --enable-v2; --v3-only' gryadkactl compare before 127.0.0.1:2379
exits 1 'stores some, but lacks --enable-v2' gryadkactl du /empty/
exits 2 'stores some, but lacks --enable-v2' gryadkactl compare before 127.0.0.1:2379 --prefix /app/
exits 1 'stores some, but lacks --enable-v2' gryadkactl du /app/none
gryadkactl du /other/
exits 0 '^No differences in 0 keys' gryadkactl compare before 127.0.0.1:2379 --prefix /other/
[[ $(keyspaces --v3-only) == '1 v3 /app/ 1 B (total)' ]]
exits 0 '^No differences' gryadkactl compare before 127.0.0.1:2379 --v3-only
