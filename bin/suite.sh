#!/usr/bin/env bash
# Put and get random keys on a running cluster, one request at a time, and
# verify the responses (docs/origins/perseus.md#request-suites):
#
#   bin/suite.sh static|dynamic [CLUSTER.json] [options of perseus suite]
#
# The default cluster file is configs/ten-nodes.json.
#
# Examples:
#
#   bin/suite.sh static
#   bin/suite.sh dynamic --rounds 4 --plot suite.svg
#   bin/suite.sh static configs/gryadka-cluster.json --requests 1000
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

help_if_asked "$@"
read_load "$root/configs/ten-nodes.json" "$@"
[[ -n $suite ]] || refuse "specify static or dynamic"
program=$(binary perseus)
exec "$program" suite "$suite" "$cluster" "${rest[@]}"
