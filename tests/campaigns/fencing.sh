#!/usr/bin/env bash
# fencing tokens of redis-py's, node-redlock's and redsync's locks guard a file server under faults
#
#   bin/campaign fencing [--seed 1] [--patience 60]
#
# --seed selects the victims and the order of the faults on nodes, but not the timing. The campaign fails if
# a step takes more than --patience seconds. Set CAMPAIGN_VENV to a directory to keep what is installed and
# compiled.
#
# Takes two to three minutes. Needs Node.js 26, Go 1.27, and root or sudo.
#
# Six processes, two for each unmodified library, compete for one lock on three CASPaxos nodes. A holder asks
# for its token, writes, extends the lock, writes again and releases. Each write goes to two file servers, of
# which one rejects a token below the highest that it has seen, and the other checks nothing.
#
# - Holders are killed, and are paused beyond their TTL before and after they ask for the token.
# - The lock is left idle until its tombstone is collected.
# - An acceptor leaves and joins again, and a node loses its directory and repairs itself.
# - A node is paused, killed and partitioned, each time with a paused holder.
# - For each library, the cluster is backed up while a holder is paused. It serves later holders, is lost
#   and is restored, and then that holder resumes.
#
# A holder is later than another if it asked for the lock after the other was granted it, on the host's
# monotonic clock. A write is stale if the server has already accepted one from a later holder.
#
# The campaign fails if the checking server accepts a stale write, if a token repeats or is below an earlier
# holder's, if a holder's token changes without a restore, or if a library gets no token in some phase. To prove
# that its checks work, the checking server must reject a stale write, and the other must accept one.
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
install_packages node:nodejs npm:npm ip:iproute2 iptables:iptables
command -v go >/dev/null || refuse "this campaign needs Go 1.27"
install_python redis==8.2.1
installed=$(absolute "$CAMPAIGN_VENV")
npm install --silent --ignore-scripts --no-audit --no-fund --save-exact --prefix "$installed" \
  ioredis@6.2.0 redlock5@npm:redlock@5.0.0-beta.2
# The module of the Redis workers pins redsync and go-redis.
go -C "$campaigns/redis_api/workers/go" build -buildvcs=false -o "$installed/go-holder" \
  "$campaigns/fencing/holder.go"
run_isolated fencing/main.py --node "$(command -v node)" --installed "$installed" "$@"
