#!/usr/bin/env bash
# 200 random switches of three members from etcd 3.4 to 3.7 and back, under writes and a watch
#
#   bin/campaign switch [--runs 200] [--first SEED] [--jobs 4]
#
# Members stop in any order by SIGTERM or SIGKILL, with a learner, a dead member or authentication.
# Some are killed during the conversion or the restore. As under Debian's unit, only a member that
# dies of a signal is started again. The seeds take the releases in turn; ETCD_RELEASES="3.6 3.7"
# chooses some. Needs Go 1.26.
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
fetch_etcd_35
provide_etcds 3.4 3.5 3.6 3.7
run_isolated members/switch.py "${etcds[@]}" "$@"
