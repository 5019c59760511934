#!/usr/bin/env bash
# `helm test`: writes a key through the Service, and reads it through every member.
# shellcheck source=configs/chart/scripts/common.sh
source "$(dirname "$0")/common.sh"

chart test
