#!/usr/bin/env bash
# Members of 256 MiB are flooded with keys, versions, leases and TTLs on every API
#
#   bin/campaign memory-flood [--systems raft caspaxos] [--floods NAME...] [--mib 256]
#                             [--key-bytes 200] [--seconds 900] [--cgroup DIRECTORY]
#
# Floods: v3-keys, v3-jobs, v3-versions, v3-leases, v3-watchers, raw-keys, v2-keys, v2-ttls,
# redis-keys and redis-ttls. Each gets a new cluster of three. One member is away during the second
# half of the flood, and then returns. Every member is restarted while it is full. Then the flooder
# lists all its keys, and frees the memory as the manual says. A modest client holds a lock and
# writes throughout. Each member's account of its memory must stay within a fifth of the measured one.
#
# v3-jobs has short, numbered keys, which are deleted by name in random order, with restarts halfway.
# v3-watchers adds no data: 2,000 watchers reconnect together, one large event behind.
#
# --seconds bounds each phase of a flood.
#
# Each member runs in a cgroup of its own, below the campaign's. On cgroup v2, --cgroup must name a
# group whose children have the memory controller.
#
# A short run:
#
#   bin/campaign memory-flood --mib 128 --floods v3-versions redis-ttls
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
run_isolated overload/memory_flood.py "$@"
