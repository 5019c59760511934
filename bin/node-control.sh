#!/usr/bin/env bash
# Add a4 to the example cluster (docs/origins/gryadka-example.md) as its fourth acceptor, one
# step at a time.
#
#   bin/node-control.sh [--redis] STEP
#
#   accept     add a4 to the accept list and raise its quorum from 2 to 3
#   rescan     re-replicate every key to at least three acceptors
#   prepare    add a4 to the prepare list and raise its quorum from 2 to 3
#   dump       show each proposer's acceptors
#
# Examples:
#
#   bin/node-control.sh dump
#   bin/node-control.sh accept --redis
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

read_arguments 1 1 --redis -- "$@"
cluster=configs/example${given[--redis]:+-redis}-cluster.json
case ${words[0]} in
  accept) step=(add-accept all a4 3) ;;
  rescan) step=(rescan) ;;
  prepare) step=(add-prepare all a4 3) ;;
  dump) step=(dump) ;;
  *) refuse "there is no step \"${words[0]}\"" ;;
esac
control=$(binary gryadkactl)

cd "$root"
exec "$control" acceptors "${step[@]}" --cluster "$cluster"
