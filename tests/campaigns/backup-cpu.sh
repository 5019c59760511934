#!/usr/bin/env bash
# CPU time to back up and restore 100,000 keys, compared with a snapshot of etcd 3.5
#
#   bin/campaign backup-cpu [--keys 100000] [--rounds 5]
#
# Counts the tool and one node, and reports medians. Needs root or sudo.
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
fetch_etcd_35
run_isolated speed/backup_cpu.py "$@"
