#!/usr/bin/env bash
# 100 seeded v3 request sequences get the same responses from etcd 3.5 to 3.7 and Raft
#
#   bin/campaign v3-differential [--first 1] [--seeds 100] [--steps 2000] [--jobs 3]
#
# The seeds take the releases in turn; ETCD_RELEASES=3.7 chooses some. Takes about ten minutes.
# Needs Go 1.26, and root or sudo.
#
# gryadka follows 3.5 in two details: 3.7 omits `lease` under keys_only, and both later releases may report
# another error for a request with two faults.
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
provide_etcds 3.5 3.6 3.7
run_isolated etcd_api/v3_differential.py "${etcds[@]}" "$@"
