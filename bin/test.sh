#!/usr/bin/env bash
# Generate load on a running cluster and print successful increments per second,
# in total and per node:
#
#   bin/test.sh [CLUSTER.json] [options of perseus run]
#
# The default cluster file is configs/gryadka-redis-cluster.json.
# With the argument static or dynamic, it runs bin/suite.sh instead.
#
# Examples:
#
#   bin/test.sh --duration 10s
#   bin/test.sh configs/gryadka-cluster.json --format perseus
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

help_if_asked "$@"
read_load "$root/configs/gryadka-redis-cluster.json" "$@"
[[ -z $suite ]] || exec "$root/bin/suite.sh" "$@"
program=$(binary perseus)
exec "$program" run --cluster "$cluster" "${rest[@]}"
