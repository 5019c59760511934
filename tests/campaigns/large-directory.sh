#!/usr/bin/env bash
# memory and time to list, back up and delete a directory of 1,000,000 keys
#
#   bin/campaign large-directory [--keys 1000000] [--stores raft caspaxos] [--nodes 3]
#
# Needs root or sudo.
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
run_isolated speed/large_directory.py "$@"
