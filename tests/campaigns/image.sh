#!/usr/bin/env bash
# the image runs the Compose file, the StatefulSet and kubeadm's static pod
#
#   bin/campaign image
#
# It needs root, and no container engine. buildah builds configs/Dockerfile on a minimal Debian, with
# the programs of this checkout in place of its build stage. bubblewrap runs the containers.
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
((EUID == 0)) || refuse "run it as root"
install_packages mmdebstrap:mmdebstrap buildah:buildah bwrap:bubblewrap docker-compose:docker-compose \
  redis-cli:redis-tools curl:curl
fetch_etcd_35
install_kubernetes
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
buildah=(buildah --root "$scratch/storage" --runroot "$scratch/run" --storage-driver vfs)

mkdir -p "$scratch"/{context,build/source/target/release}
for program in gryadka gryadka-etcd gryadkactl perseus raftkvd; do
  strip -o "$scratch/build/source/target/release/$program" "$(binary $program)"
done
mmdebstrap --quiet --variant=essential --include=passwd bookworm "$scratch/base.tar"
base=$("${buildah[@]}" from scratch)
"${buildah[@]}" add --quiet "$base" "$scratch/base.tar" /
"${buildah[@]}" config --env PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin "$base"
"${buildah[@]}" commit --quiet --rm --format docker "$base" base
"${buildah[@]}" build --quiet --format docker --isolation chroot --pull-never --tag gryadka \
  --build-arg BASE=localhost/base --build-context "build=$scratch/build" \
  --file "$root/configs/Dockerfile" "$scratch/context"
"${buildah[@]}" inspect --type image gryadka >"$scratch/image.json"
files=$("${buildah[@]}" mount "$("${buildah[@]}" from --pull-never gryadka)")
cp -r "$root/configs" "$scratch/configs"
cd "$scratch"
run_isolated image.py "$files" "$scratch/image.json" "$scratch/configs" "$kube_bin"
