#!/usr/bin/env bash
# etcdctl 3.5's v3 commands, with the same expectations on etcd and Raft
#
#   bin/campaign etcdctl [--stores etcd raft]
#
# Takes under a minute. Needs root or sudo.
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
fetch_etcd_35
run_isolated etcd_api/etcdctl.py "$@"
