#!/usr/bin/env bash
# A modest client beside each of ten abusers, on both protocols, etcd and Redis
#
#   bin/campaign fairness [--systems raft caspaxos etcd redis] [--abusers NAME...]
#                         [--variants apart shared] [--seconds 4]
#   bin/campaign fairness --crowds [--systems raft caspaxos] [--connections 10000] [--visits 100000]
#
# Abusers: watchers, streams, small-requests, large-values, slow-readers, slow-uploaders,
# connections, passwords, scripts and pipelines. Each case gets a new cluster of one node.
#
# In the variant `apart`, the abuser has its own address and user. In `shared`, it has those of the
# modest client, and the node has the memory budget that a limit of 256 MiB gives. The variants
# same-address, same-user and small-memory separate these conditions. etcd and Redis run only `apart`.
#
# --crowds keeps many connections open, and measures the memory that short visits leave behind.
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
install_packages redis-server:redis-server prlimit:util-linux
fetch_etcd_35
run_isolated overload/fairness.py "$@"
