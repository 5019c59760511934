#!/usr/bin/env bash
# The hook after an installation, an upgrade or a rollback.
# shellcheck source=configs/chart/scripts/common.sh
source "$(dirname "$0")/common.sh"

chart apply "$@"
