#!/usr/bin/env bash
# 100,000 leases on one keep-alive stream outlast a leader kill on disks with 250 ms syncs
#
#   bin/campaign leases [--leases 100000] [--ttl 30] [--sync-ms 250] [--store raft|etcd]
#       [--through leader follower]
#
# Needs root or sudo, and strace.
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
run_isolated speed/leases.py "$@"
