#!/usr/bin/env bash
# Starts a member's server, whose command is the arguments.
# shellcheck source=configs/chart/scripts/common.sh
source "$(dirname "$0")/common.sh"

PATH+=:$(dirname "$(command -v "$1")")
chart start "${POD##*-}" -- "$@"
