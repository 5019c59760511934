#!/usr/bin/env bash
# Restarts this pod's member as the only one of a new cluster, after a majority is lost for good:
#
#   kubectl exec gryadka-0 -- bash /etc/gryadka/chart/recover.sh --yes-i-lose
# shellcheck source=configs/chart/scripts/common.sh
source "$(dirname "$0")/common.sh"

chart recover "$@"
