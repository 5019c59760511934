#!/usr/bin/env bash
# kubeadm joins and upgrades three control-plane nodes, also after they have lost their etcd data
#
#   bin/campaign kubeadm
#
# It runs kubeadm's own phases with configs/kubeadm-patches, and a stand-in for the kubelet.
# Takes about three minutes. Needs root or sudo. The first run needs micromamba, to install
# Kubernetes from conda-forge into KUBE_PREFIX (default: ~/.cache/kube).
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

read_arguments 0 0 -- "$@"
install_packages bwrap:bubblewrap ip:iproute2 pgrep:procps
"$python" -c 'import yaml' 2>/dev/null || install_packages python3-yaml:python3-yaml
install_kubernetes
run_isolated kube/kubeadm.py "$(binary gryadka-etcd)" "$kube_bin" "$root/configs/kubeadm-patches"
