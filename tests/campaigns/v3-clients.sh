#!/usr/bin/env bash
# Locks, elections, leases and watches of etcd's Go client 3.7 and of jetcd, under faults
#
#   bin/campaign v3-clients [--libraries go jetcd] [--rounds 5] [--server PROGRAM]
#
# A round kills, pauses and cuts off the leader and a follower, and takes about a minute for each
# library. PROGRAM defaults to gryadka-etcd, and may be an etcd. Needs Go 1.26, and root or sudo.
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
installed=$root/target/v3-workers
build_go "$campaigns/etcd_api/v3_workers/go" "$installed/go-worker"
build_java "$campaigns/etcd_api/v3_workers/java" "$installed/java"
run_isolated etcd_api/v3_clients.py "$installed" "$(command -v java)" "$@"
