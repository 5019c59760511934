#!/usr/bin/env bash
# The steps of a backup and a restore that call the cluster. transfer.sh moves the file.
# shellcheck source=configs/chart/scripts/common.sh
source "$(dirname "$0")/common.sh"

chart backup "$@"
