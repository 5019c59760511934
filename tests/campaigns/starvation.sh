#!/usr/bin/env bash
# Five members with TLS get 1% of a core for 15 s, and must serve soon after they get 8%
#
#   bin/campaign starvation [--rounds 5] [--cgroup DIRECTORY]
#
# etcd, Raft and CASPaxos take turns. All five members share one limit. A client then writes to the
# first member until it succeeds, for at most a minute. The median time of each protocol should be
# within twice etcd's. The campaign also counts the connections that are opened meanwhile.
#
# On cgroup v2, --cgroup must name a group whose children have the CPU controller.
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
fetch_etcd_35
run_isolated overload/starvation.py "$@"
