#!/usr/bin/env bash
# gryadka-etcd is started, probed and restored as etcd's deployers do it, with etcd's own tools
#
#   bin/campaign operator [SERVER]
#
# SERVER defaults to gryadka-etcd; etcd 3.5 passes all 30 checks too. They run with the tools of etcd
# 3.5, 3.6 and 3.7; ETCD_RELEASES="3.6 3.7" chooses some. Each release takes about two minutes. Needs
# Go 1.26, and 40 ports from BASE_PORT (default: 11800) on 127.0.0.1 and 127.0.0.2.
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
provide_etcds 3.5 3.6 3.7
install_packages curl:curl jq:jq openssl:openssl python3:python3
server=${1:-$(binary gryadka-etcd)}
status=0
for etcd in "${etcds[@]}"; do
  echo "with $etcd"
  ETCD_BIN=$etcd "$campaigns/kube/operator.sh" "$server" || status=$?
done
exit "$status"
