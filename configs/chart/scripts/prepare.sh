#!/usr/bin/env bash
# The hook before an upgrade or a rollback. It has the installed release's scripts and settings.
# shellcheck source=configs/chart/scripts/common.sh
source "$(dirname "$0")/common.sh"

chart prepare "$IDENTITY" "$STORAGE" "$HAS_USERS" "$@"
