#!/usr/bin/env bash
# Kubernetes' control plane on three nodes: plain, with the leader killed, and over mutual TLS
#
#   bin/campaign kubernetes [--stores raft etcd]
#     [--scenarios plain leader-kill mutual-tls ten-leader-kills undo]
#
# ten-leader-kills runs gryadka-etcd with default flags, and allows the API server's clients no error.
# undo deletes a namespace, and brings it back from an archive.
# Takes about a minute per scenario. Needs root or sudo. The first run needs micromamba, to
# install Kubernetes from conda-forge into KUBE_PREFIX (default: ~/.cache/kube).
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
fetch_etcd_35
install_kubernetes
run_isolated kube/apiserver.py "$kube_bin" "$@"
