#!/usr/bin/env bash
# 20 seeded command sequences get the same replies from Redis and from three nodes
#
#   bin/campaign redis-differential [--first 1] [--seeds 20]
#
# Runs every seed on embedded acceptors and on Redis acceptors. Needs root or sudo.
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
run_isolated redis_api/differential.py "$@"
