#!/usr/bin/env bash
# Three hosts get equal turns under `gryadkactl lock`, and a cron job on all three runs once a round
#
#   bin/campaign lock-turns [--kinds caspaxos raft] [--parts turns cron] [--round-trip-ms 40]
#                           [--turns 300] [--job-ms 200] [--rounds 100] [--hold-ms 1000] [--seed 1]
#
# Each host has a node with the v2 API, and a client that uses only that node. The third host is
# --round-trip-ms away from the others. The protocols run side by side, each in its own cluster.
#
#   turns  Each host loops on `gryadkactl lock` with a job of --job-ms. No two jobs may overlap, and
#          the hosts' turns may differ by two in a hundred, or by one in a short run. A host is out of
#          the queue between two of its commands, so it can miss a turn if the jobs are very short.
#   cron   In each round, every host starts `gryadkactl lock --wait 0s --hold-at-least` with --hold-ms,
#          after a random delay of up to half that time. The job must run exactly once.
#
# Takes about four minutes. Needs /dev/net/tun, and root or sudo.
#
# Examples:
#
#   bin/campaign lock-turns --kinds caspaxos --parts turns --job-ms 50
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
install_packages ip:iproute2
run_isolated links/lock_turns.py "$@"
