#!/usr/bin/env bash
# real Helm installs, scales, upgrades, backs up and restores the chart under a checking client
#
#   bin/campaign helm [VARIANT...]
#
# A variant is raft or caspaxos, followed by any of +tls and +users, and then by +argo or +kubectl
# to deploy with Argo CD's sync library or with `kubectl apply`. In each step, a hook is killed at a
# random moment, and the command is repeated.
#
# The variants run side by side, against a real API server and controller manager; lib/kubelet.py
# stands in for the rest of Kubernetes. It needs root, and Go for +argo. GRYADKA_BEFORE names a
# directory with the previous release's programs.
#
# It also covers bad images, renewed certificates and passwords, undo from the archive, S3 on SeaweedFS and
# a lost majority. One client checks each acknowledged write and holds a lock, and another tries to get in
# without a login.
#
# Examples:
#
#   bin/campaign helm raft+users
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"
# shellcheck source=tests/campaigns/deployment/images.sh
source "$campaigns/deployment/images.sh"

help_if_asked "${1:-}"
(($#)) || set -- raft+tls+users caspaxos+tls+users raft+users+argo caspaxos+argo raft+kubectl
for variant; do
  [[ $variant =~ ^(raft|caspaxos)(\+tls)?(\+users)?(\+argo|\+kubectl)?$ ]] || refuse "there is no variant \"$variant\""
done
((EUID == 0)) || refuse "run it as root"
use_debian_python redis:python3-redis yaml:python3-yaml
install_kubernetes
install_from_conda helm:kubernetes-helm=4.2.0 rclone:rclone=1.73.3 weed:seaweedfs=4.18
PATH=$kube_bin:$PATH "$root/tests/chart/full-volume.sh"
build_previous_release

prepare_images
rm -rf "$images/previous-chart"
mkdir "$images/previous-chart"
git -C "$root" archive "$previous_release:configs/chart" | tar -x -C "$images/previous-chart"
[[ $* != *+argo* || $images/argo-sync -nt $campaigns/deployment/argo-sync/main.go ]] || (
  engine=github.com/argoproj/gitops-engine@v0.7.3
  mkdir -p "$images/argo" && cd "$images/argo" && rm -f go.mod && cp "$campaigns/deployment/argo-sync/main.go" .
  go mod init argo-sync && go mod edit -require "$engine" && go mod download "$engine"
  # Kubernetes' modules resolve only with the library's own replacements.
  sed -n '/^replace (/,/^)/p' "$(go env GOMODCACHE)/$engine/go.mod" >>go.mod
  go mod tidy && go vet && go build -o ../argo-sync
) >&2
build_image current "$(dirname "$(binary gryadka)")" "$root/configs/Dockerfile"
git -C "$root" show "$previous_release:configs/Dockerfile" >"$images/Dockerfile"
build_image previous "$GRYADKA_BEFORE" "$images/Dockerfile"
# Its tools work, so only the servers show that it is bad.
printf '%s\n' 'FROM current' 'USER 0' \
  'RUN cp /usr/bin/false /usr/bin/gryadka && cp /usr/bin/false /usr/bin/gryadka-etcd' \
  'USER 999:999' >"$images/Dockerfile"
build_from bad "$images/Dockerfile"
cp "$kube_bin/rclone" "$images/context"
printf '%s\n' 'FROM base' 'COPY rclone /usr/bin/' >"$images/Dockerfile"
build_from rclone "$images/Dockerfile"
rm "$images/context/rclone"
run_isolated deployment/helm.py "$images" "$root/configs/chart" "$kube_bin" "$@"
