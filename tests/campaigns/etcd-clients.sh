#!/usr/bin/env bash
# etcdctl's v2 commands and python-etcd's lock, on etcd and on Raft
#
#   bin/campaign etcd-clients [--stores etcd raft]
#
# Needs root or sudo.
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
install_packages etcdctl:etcd-client
install_python python-etcd==0.4.5
run_isolated etcd_api/etcd_clients.py "$@"
