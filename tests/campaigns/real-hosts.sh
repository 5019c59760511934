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
# The hosts run systemd 252, containerd 1.6, Docker 20.10, Compose 2.40, Kubernetes 1.34, CoreDNS 1.8 and
# Helm 4.2. In each scene, a client keeps writing, and reads back every acknowledged write.
#
# - package follows both guides for three hosts. It then renews certificates, crashes, reboots, loses a
#   data directory, rotates the log, reinstalls, restores the archive and purges.
# - restart rolls out a wrong name, certificate, firewall rule and data directory. The loop must stop at
#   the first host each time. It then starts the cold cluster one host after another.
# - compose kills processes and containers, loses volumes, and restarts the clusters and Docker.
# - kubeadm joins three control-plane nodes, one of which then dies.
# - chart runs both protocols with TLS and users through an upgrade, a rollback, a removed user, scaling,
#   a drain, a dead node, a hanging archive, a backup and a restore.
#
# A scene gets at most one core and 8 GiB. Leave that core free, because members that are starved of CPU
# can lose their quorum for minutes.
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
use_debian_python redis:python3-redis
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
