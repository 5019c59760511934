#!/usr/bin/env bash
# throughput and server CPU of plain PUT and GET, compared with the previous release
#
#   bin/campaign plain-requests [--stores raft caspaxos] [--rounds 5] [--seconds 1]
#
# Builds the previous release from git, unless GRYADKA_BEFORE names a directory with its
# binaries. Needs an idle machine, and root or sudo.
#
# wrk uses 16 connections and 1,000 keys per node. The two releases alternate, and the result is the
# median of the pairs.
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
build_previous_release
run_isolated speed/plain_requests.py --before "$GRYADKA_BEFORE" "$@"
