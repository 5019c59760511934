#!/usr/bin/env bash
# gryadka-etcd is started, probed and restored as etcd's deployers do it, with etcd's own tools
#
#   bin/campaign operator [SERVER]
#
# SERVER defaults to gryadka-etcd; etcd itself passes all 29 checks too. Takes about two minutes,
# and uses 40 ports from BASE_PORT (default: 11800) on 127.0.0.1 and 127.0.0.2.
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
fetch_etcd_35
install_packages curl:curl jq:jq openssl:openssl python3:python3
server=${1:-$(binary gryadka-etcd)}
exec "$lib/operator.sh" "$server"
