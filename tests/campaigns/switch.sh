#!/usr/bin/env bash
# 200 random switches of three members from etcd 3.4 and 3.5 and back, under writes and a watch
#
#   bin/campaign switch [--runs 200] [--first SEED] [--jobs 4]
#
# Members stop in any order by SIGTERM or SIGKILL, with a learner, a dead member or authentication.
# Some are killed during the conversion or the restore. As under Debian's unit, only a member that
# dies of a signal is started again.
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
fetch_etcd_35
run_isolated switch.py /usr/bin "$ETCD_BIN" "$@"
