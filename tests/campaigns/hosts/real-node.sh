#!/usr/bin/env bash
# Test hosts with a real systemd, containerd, runc, Docker and kubelet, made from packages alone.
#
#   real-node.sh check                 says what this machine lacks, and fails if it lacks anything
#   real-node.sh prepare               unpacks Debian 12; the only step that uses the network
#   real-node.sh up [N...]             boots hosts 1 to 9 (default: 1) at 10.77.0.N, with their earlier disks
#   real-node.sh disk N PATH MIB       gives a host that is not up a new ext4 disk, with the prepared system's files
#                                      at PATH. It replaces an earlier one, and needs a loop device
#   real-node.sh exec N COMMAND...     runs a command on a host; kubectl and helm work on host 1
#   real-node.sh build N TAG CHECKOUT PROGRAMS
#                                      runs the checkout's Dockerfile under Docker, with built programs in the place
#                                      of cargo's, and prints the image's file
#   real-node.sh wrap TAG PROGRAM...   prints the file of an image with Debian and these programs
#   real-node.sh load N FILE...        gives images to a host's kubelet
#   real-node.sh init PATCHES          `kubeadm init` on host 1, with CoreDNS, kube-proxy and local volumes. PATCHES
#                                      is a directory of the host, and must name a loaded image for etcd
#   real-node.sh join N [PATCHES]      `kubeadm join`: to the control plane with PATCHES, and otherwise as a worker
#   real-node.sh cut N...              kills all processes of a host at once; the page cache survives
#   real-node.sh pid N                 prints the ID of a host's first process
#   real-node.sh cpu                   prints the CPU seconds that the hosts have used
#   real-node.sh down                  ends all hosts and deletes their disks and images; the prepared system stays
#
#   REAL_NODE     the directory of the prepared system and the labs (default: target/real-node)
#   LAB           the name of this set of hosts (default: default). Several labs can run at once, and do not see one
#                 another. Every host has $REAL_NODE/labs/$LAB/shared as /shared
#   LAB_CORES     how many cores the hosts may use together (default: 1)
#   KUBE_PREFIX   a conda prefix with kubernetes, kubernetes-helm, coredns and docker-compose
#   DNS_CACHE     `on` lets CoreDNS cache the cluster's names, as its stock `cache 30` does and kubeadm's does not
#
# Example:
#
#   real-node.sh prepare && real-node.sh up && cp -r configs target/real-node/labs/default/shared
#   real-node.sh load 1 "$(real-node.sh build 1 gryadka:0.9.0 . target/release)"
#   real-node.sh init /shared/configs/kubeadm-patches
#   real-node.sh exec 1 helm install gryadka /shared/configs/chart --set resources.requests.cpu=100m
#
# It needs root, a C compiler and cgroup v1. Each host has its own network, mount, PID, IPC, UTS and cgroup
# namespaces, below a new cgroup inside the caller's. It has no route out, no block device, and read-only /sys and
# /proc/sys, apart from its own network's settings. This guards against accidents, not against hostile code. A
# privileged container would mount a writable /proc, so kube-proxy is a service and the API server admits no such pod.
set -euo pipefail
PATH+=:/usr/sbin:/sbin
self=$(realpath "$0")
REAL_NODE=$(realpath -m "${REAL_NODE:-target/real-node}")
KUBE_PREFIX=$(realpath -m "${KUBE_PREFIX:-$HOME/.cache/kube}")
export REAL_NODE KUBE_PREFIX LAB=${LAB:-default}
state=$REAL_NODE/labs/$LAB
images=$state/images

fail() { echo "real-node.sh: $*" >&2 && exit 1; }
put() { mkdir -p "$(dirname "$1")" && cat >"$1"; }
on() { "$self" exec "$@"; }

within() {
  local end=$((SECONDS + $1))
  until "${@:2}" &>/dev/null; do
    ((SECONDS < end)) || fail "timed out: ${*:2}"
    sleep 1
  done
}

# shellcheck source=tests/campaigns/hosts/node/prepare.sh
source "${self%/*}/node/prepare.sh"
# shellcheck source=tests/campaigns/hosts/node/images.sh
source "${self%/*}/node/images.sh"
# shellcheck source=tests/campaigns/hosts/node/configure.sh
source "${self%/*}/node/configure.sh"
# shellcheck source=tests/campaigns/hosts/node/kubernetes.sh
source "${self%/*}/node/kubernetes.sh"
# shellcheck source=tests/campaigns/hosts/node/confine.sh
source "${self%/*}/node/confine.sh"

declare -F "do_${1:-}" >/dev/null || { sed -n '2,/^set /s/^# \?//p' "$self" && exit 2; }
[[ $LAB =~ ^[a-z0-9][a-z0-9_-]*$ ]] || fail "LAB takes small letters, digits, - and _"
((EUID == 0)) || do_check
[[ ! -d $state || $1 == prepare ]] || export TMPDIR=$state
"do_$1" "${@:2}"
