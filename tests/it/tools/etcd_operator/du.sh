# shellcheck shell=bash
member 1
for n in {1..30}; do etcdctl put "/app/pods/$n" "$(printf "%${n}00s" x)"; done
for n in {1..5}; do etcdctl put "/app/jobs/$n" value; done
etcdctl put /other/secret value
etcdctl put /app/jobs/1 newer
etcdctl del /app/jobs/2

# The keys and the live bytes of a prefix, counted from etcdctl's lines of keys and values.
counted() { etcdctl get --prefix "$1" | awk '{ bytes += length } END { print NR / 2, bytes + 32 * NR }'; }
# The fields of du's JSON are in alphabetical order.
reported() { gryadkactl du "$@" -w json | sed -nE 's/.*"(historyBytes|keys|liveBytes|prefix)": "?([^",]*).*/\2/p' | xargs; }
# The history has two versions of 80 bytes and a deletion of 75.
[[ $(reported /app/) == "0 $(counted /app/pods/) /app/pods/ 235 $(counted /app/jobs/) /app/jobs/ 235 $(counted /app/) /app/" ]]
[[ $(gryadkactl du | awk '{ print $1, $NF }' | xargs) == 'keys prefix 34 /app/ 1 /other/ 35 (total)' ]]
gryadkactl v3 compact current --endpoints 127.0.0.1:2379
[[ $(reported /app/jobs/) == *" 0 $(counted /app/jobs/) /app/jobs/" ]]
[[ $(reported /none) == '0 0 0 /none' ]]
gryadkactl du $'\xff'

etcdctl role add app
etcdctl role grant-permission app --prefix read /app/
etcdctl user add ann:secret
etcdctl user grant-role ann app
etcdctl user add root:secret
etcdctl auth enable
exits 0 /app/pods/ gryadkactl du /app/ --user ann:secret
for prefix in '' /app /other/; do exits 1 'permission denied' gryadkactl du "$prefix" --user ann:secret; done
exits 2 'a login is needed' gryadkactl du /app/
exits 0 /other/ gryadkactl du --user root:secret
