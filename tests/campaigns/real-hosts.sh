#!/usr/bin/env bash
# the package, the Compose file, kubeadm and the chart run under real systemd, Docker and kubelets
#
#   bin/campaign real-hosts [SCENE...]
#
# The scenes are package, restart, compose, kubeadm and chart. Each one boots confined hosts of its
# own, which hosts/real-node.sh describes. It needs root on Debian 12 with cgroup v1, and says what
# else is missing. GRYADKA_BEFORE names a directory with the previous release. KEEP_LAB=1 leaves the
# hosts up for inspection.
#
# Examples:
#
#   bin/campaign real-hosts compose chart
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
(($#)) || set -- kubeadm package restart compose chart
for scene; do
  [[ $scene =~ ^(package|restart|compose|kubeadm|chart)$ ]] || refuse "there is no scene \"$scene\""
done
"$campaigns/hosts/real-node.sh" check
"$python" -c 'import redis' 2>/dev/null || install_packages python3-redis:python3-redis
[[ $* != *compose* ]] || install_from_conda docker-compose:docker-compose=2
if [[ $* =~ kubeadm|chart ]]; then
  install_kubernetes
  install_from_conda kubelet:kubernetes-node=1.34.3 coredns:coredns=1.8.4 helm:kubernetes-helm=4.2.0
fi
if [[ $* == *chart* ]]; then
  build_previous_release
  install_from_conda rclone:rclone=1.73.3
  export GRYADKA_BEFORE PREVIOUS_RELEASE=$previous_release RCLONE=$kube_bin/rclone
fi
GRYADKA_BIN=$(dirname "$(binary gryadka)") exec "$python" -u -m hosts.scenes "$@"
