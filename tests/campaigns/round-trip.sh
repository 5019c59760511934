#!/usr/bin/env bash
# Kubernetes moves from three etcd members to gryadka-etcd and back, without a restart
#
#   bin/campaign round-trip [--keys 1000000] [--one-by-one]
#
# --keys adds that many keys of 256 bytes first. --one-by-one stops etcd's members in turn, so that
# their data differs. It has the needs of `bin/campaign kubernetes`.
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
fetch_etcd_35
install_kubernetes
run_isolated kube/round_trip.py "$kube_bin" "$@"
