#!/usr/bin/env bash
# locks, counters and gaps in service under faults, compared with Redis Sentinel
#
#   bin/campaign redis-failover [--runs 3] [--faults kill pause isolate] [--seconds 5]
#                               [--targets sentinel caspaxos caspaxos-redis]
#
# Each run of a fault on a target takes about ten seconds. Needs an idle machine.
#
# Each run starts three hosts with `perseus up`, and the fault hits the first, which has Redis's master.
# Each host runs a CASPaxos node, or a Redis server and a Sentinel, on an in-memory file system. Redis has
# appendfsync always, a Sentinel quorum of 2, down-after-milliseconds 1000 and failover-timeout 2000
# (crates/lab/assets/redis-sentinel.json).
#
# The clients are redis-py with Sentinel discovery, 250 ms timeouts and no resending. Three can always
# reach all hosts. One more runs on each host, so that a partition traps a client with the old master.
#
# - Clients compete for two locks with a TTL of 1 s. They release the first, and let the second expire. A
#   client holds a lock from the grant until it starts to release it, or until one TTL after its request.
# - Clients alternate INCR and GET on one key, 10 ms apart, and `perseus check` judges the history. A
#   command that ends in an error has an unknown outcome.
# - The gap is the longest time in which one client had no successful counter command, from the fault
#   until 2 s after its end. The client on an isolated host is left out.
#
# The campaign fails if gryadka gives a lock to two holders, or returns a history that is not linearizable.
# To prove that its checks work, it must also find a violation when Sentinel is partitioned.
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
install_packages redis-server:redis-server ip:iproute2 iptables:iptables
install_python redis==8.2.1
perseus=$(binary perseus)
"$python" -u "$campaigns/redis_api/failover.py" --perseus "$perseus" \
  --sentinel "$root/crates/lab/assets/redis-sentinel.json" "$@"
