#!/usr/bin/env bash
# memory and disk while 5,000,000 keys with a TTL are written, expire and are collected
#
#   bin/campaign expiring-keys [--keys 5000000] [--stores embedded redis] [--outage 60]
#                              [--retain 60] [--connections 240]
#
# Redis acceptors get a tenth of the keys. Midway, one node and its acceptor are down for
# --outage seconds. --retain is collection.retain_ms in seconds. Needs root or sudo.
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
install_packages redis-server:redis-server
run_isolated overload/expiring_keys.py "$@"
