#!/usr/bin/env bash
# Runs gryadkactl in a member's pod, with the cluster's addresses and credentials:
#
#   kubectl exec gryadka-0 -- bash /etc/gryadka/chart/ctl.sh status
# shellcheck source=configs/chart/scripts/common.sh
source "$(dirname "$0")/common.sh"

chart ctl -- "$@"
