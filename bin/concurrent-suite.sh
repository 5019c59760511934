#!/usr/bin/env bash
# Put and get random keys on a running cluster with concurrent clients, and
# verify the responses (docs/origins/perseus.md#request-suites):
#
#   bin/concurrent-suite.sh static|dynamic [CLUSTER.json] [options of perseus suite]
#
# Defaults: five clients, all four workloads in turn, and configs/ten-nodes.json.
# --plot and --ratio require --type.
#
# Examples:
#
#   bin/concurrent-suite.sh static
#   bin/concurrent-suite.sh static configs/raft-cluster.json --type mix
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

help_if_asked "$@"
read_load "$root/configs/ten-nodes.json" "$@"
[[ -n $suite ]] || refuse "specify static or dynamic"
set -- "${rest[@]}"

clients=(--clients 5)
types=(put get put-then-get mix)
of_one_type=
for argument in "$@"; do
  case $argument in
    --clients | --clients=*) clients=() ;;
    --type | --type=*) types=() ;;
    --plot | --plot=* | --ratio | --ratio=*) of_one_type=yes ;;
  esac
done
[[ -z $of_one_type || ${#types[@]} == 0 ]] ||
  refuse "--plot and --ratio apply to one workload; give --type with them"
program=$(binary perseus)

if ((${#types[@]} == 0)); then
  exec "$program" suite "$suite" "$cluster" "${clients[@]}" "$@"
fi
for type in "${types[@]}"; do
  "$program" suite "$suite" "$cluster" "${clients[@]}" --type "$type" "$@"
done
