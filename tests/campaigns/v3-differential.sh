#!/usr/bin/env bash
# 100 seeded v3 request sequences get the same responses from etcd 3.5 and Raft
#
#   bin/campaign v3-differential [--first 1] [--seeds 100] [--steps 2000] [--jobs 3]
#
# Takes about ten minutes. Needs root or sudo.
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
fetch_etcd_35
run_isolated v3_differential.py "$@"
