#!/usr/bin/env bash
# disk usage with many cold keys and a few hot 64 KiB values
#
#   bin/campaign disk-usage [KEYS [NODES [PUTS]]]
#
# Writes KEYS values of 100 bytes (default 1000000) to NODES members of raftkvd (default 1),
# then PUTS values of 64 KiB (default 100000) to 100 keys. The goal is 2.2 times the live
# data plus three segments, at every sample. Uses ports 24881 to 24899.
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
keys=${1:-1000000} nodes=${2:-1} puts=${3:-100000}
[[ $# -le 3 && "$keys $nodes $puts" =~ ^[1-9][0-9]*\ [1-9]\ [1-9][0-9]*$ ]] ||
  refuse "expected KEYS, NODES (1 to 9) and PUTS as positive numbers"
server=$(binary raftkvd)
url=http://127.0.0.1:24881 store=raftkvd-1/store work=$(mktemp -d) pids=()
trap 'kill "${pids[@]}" 2>/dev/null || true; wait; rm -rf "$work"' EXIT
cd "$work"

cat >put.lua <<'END'
function init(args) prefix, keys, value, n = args[1], tonumber(args[2]), ("x"):rep(args[3]), 0 end
function request()
  n = n + 1
  return wrk.format("PUT", "/" .. n % keys .. "-" .. prefix, nil, value)
end
END

# put CONNECTIONS NAME KEYS BYTES: writes for five seconds and prints how many writes succeeded.
put() {
  wrk -t1 -c"$1" -d5s -s put.lua "$url" -- "${@:2}" |
    awk '/requests in/ {n = $1} /Non-2xx/ {n -= $NF} END {print n + 0; exit n <= 0}'
}

# Prints the live and the allocated bytes, five times a second.
sample() {
  local live used
  while sleep 0.2; do
    live=$(curl -s "$url/metrics" | awk '/^gryadka_log_live_bytes/ {print $2}')
    # Files vanish while du runs.
    used=$(du -sB1 "$store" 2>/dev/null | cut -f1) || continue
    echo "$live $used"
  done
}

# judge WHAT FIGURE GOAL: prints a row for bin/campaign.
judge() {
  local verdict=holds
  (($2 <= $3)) || verdict=MISSED
  printf 'figure\t%s\t%s\t%s\t%s\n' "$@" "$verdict"
}

cluster=$(seq -s, -f 'http://127.0.0.1:2489%g' "$nodes")
for id in $(seq "$nodes"); do
  "$server" --id "$id" --cluster "$cluster" --port "2488$id" 2>"$id.log" &
  pids+=($!)
done
curl -fs -o /dev/null --retry 30 --retry-delay 1 --retry-all-errors "$url/readyz"

for ((cold = 0; cold < keys; cold += count)); do count=$(put 256 "$cold" 1000000000 100); done
terms=$(grep -c 'leads in term' 1.log) began=$SECONDS
sample >samples &
pids+=($!)
for ((hot = 0; hot < puts; hot += count)); do count=$(put 16 hot 100 65536); done

read -r live used goal < <(awk '
  {goal = 2.2 * $1 + 192 * 2^20}
  $2 / goal > worst {worst = $2 / goal; row = sprintf("%d %d %d", $1 / 2^20, $2 / 2^20, goal / 2^20)}
  END {print row}' samples)
segments=("$store"/*.log) indexes=("$store"/*.index)
echo "$cold cold keys; $hot hot writes in $((SECONDS - began)) s"
judge "MiB on disk at the worst sample, with $live MiB live" "$used" "$goal"
judge "segments without an index file" $((${#segments[@]} - ${#indexes[@]})) 4
judge "elections during the hot writes" $(($(grep -c 'leads in term' 1.log) - terms)) 0
