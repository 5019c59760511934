#!/usr/bin/env bash
# the image runs the plain StatefulSet, whose pods lose their volumes in turn
#
#   bin/campaign image
#
# It needs root, and no container engine. buildah builds configs/Dockerfile on a minimal Debian, with
# the programs of this checkout in place of its build stage. bubblewrap runs the containers.
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"
# shellcheck source=tests/campaigns/deployment/images.sh
source "$campaigns/deployment/images.sh"

help_if_asked "$@"
((EUID == 0)) || refuse "run it as root"
install_packages curl:curl
"$python" -c 'import yaml' 2>/dev/null || install_packages python3-yaml:python3-yaml
fetch_etcd_35
install_kubernetes
prepare_images
build_image current "$(dirname "$(binary gryadka)")" "$root/configs/Dockerfile"
rm -rf "$images/configs"
cp -r "$root/configs" "$images/configs"
git -C "$root" show "$previous_release:configs/statefulset.yaml" >"$images/configs/previous-statefulset.yaml"
cd "$images"
run_isolated deployment/image.py "$images" "$images/configs" "$kube_bin"
