#!/usr/bin/env bash
# Start all nodes of a cluster locally in the background, wait until they are
# ready, print their status, and upload the connection matrix:
#
#   bin/start_server.sh [CONFIG [MATRIX]]
#
# CONFIG is the cluster file (default: configs/ten-nodes.json). MATRIX requires
# chaos to be enabled. Ten-node clusters default to the repository's `matrix`
# file; others start without faults. START_TIMEOUT limits the wait (default: 60s).
# It fails if another cluster has the same ports. MATRIX may be - for standard input.
# Running nodes are not restarted. Stop the cluster with bin/stop_server.sh.
#
# Examples:
#
#   bin/start_server.sh
#   bin/start_server.sh configs/ten-acceptors.json
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

read_arguments 0 2 -- "$@"
config=$(absolute "${words[0]:-$root/configs/ten-nodes.json}")
matrix=${words[1]:+$(input "${words[1]}")}
control=$(binary gryadkactl)
node=$(binary gryadka)

cd "$root"
name=$(basename "$config" .json)
deployment=deployment/$name
run=$(run_directory "$config")
refuse_namesake "$config"
files=$("$control" deploy "$config" --out "$deployment")
mapfile -t files <<<"$files"
mkdir -p "$run"
echo "$config" >"$run/config"
for file in "${files[@]}"; do
  [[ $file == *.json ]] || continue
  one=$(basename "$file" .json)
  if runs "$run/$one.pid" "$file"; then
    continue
  fi
  setsid nohup "$node" "$file" >>"$run/$one.log" 2>&1 </dev/null &
  echo $! >"$run/$one.pid"
done

own_pids() {
  for file in "${files[@]}"; do
    [[ $file == *.json ]] || continue
    one=$(basename "$file" .json)
    if ! runs "$run/$one.pid" "$file"; then
      echo "$one has exited: $(tail -n 1 "$run/$one.log")" >&2
      return 1
    fi
    cat "$run/$one.pid"
  done
}

if ! wait_and_upload "$config" "$matrix" own_pids; then
  echo "not all nodes came up; see their logs in $run, and bin/stop_server.sh $config" >&2
  exit 1
fi
echo "logs in $run; to stop them: bin/stop_server.sh${words[0]:+ ${words[0]}}"
