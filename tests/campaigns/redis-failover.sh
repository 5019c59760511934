#!/usr/bin/env bash
# locks, counters and gaps in service under faults, compared with Redis Sentinel
#
#   bin/campaign redis-failover [--runs 3] [--faults kill pause isolate] [--seconds 5]
#                               [--targets sentinel caspaxos caspaxos-redis]
#
# Each run of a fault on a target takes about ten seconds. Needs an idle machine.
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
install_packages redis-server:redis-server ip:iproute2 iptables:iptables
install_python redis==8.2.1
perseus=$(binary perseus)
"$python" -u "$campaigns/redis_api/failover.py" --perseus "$perseus" \
  --sentinel "$root/crates/perseus/assets/redis-sentinel.json" "$@"
