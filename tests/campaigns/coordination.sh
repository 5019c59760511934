#!/usr/bin/env bash
# 10,000 watchers, 100,000 TTL keys and lock renewal during a crash, compared with etcd
#
#   bin/campaign coordination [--only watchers expiry renewal] [--stores etcd raft caspaxos]
#       [--watchers 10000] [--keys 100000] [--ttl 25]
#
# Needs an idle machine, and root or sudo.
#
# It measures the latency and total memory of watchers on separate keys and on one key, and how late 300
# sampled keys expire. It also measures the longest gap between lock renewals, sent every 5 ms, while each
# node is killed in turn. A hang would add the client's timeout of 250 ms to that gap.
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
run_isolated speed/coordination.py "$@"
