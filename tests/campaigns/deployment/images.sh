# shellcheck shell=bash disable=SC2154 # run.sh sets root.
# Builds images with buildah, on a minimal Debian in place of the Dockerfile's base image. Each image
# is unpacked, and described in $images/NAME.json for containers.py.

# prepare_images: sets images. IMAGE_DIR keeps the base and the layers for later runs.
prepare_images() {
  local base
  install_packages mmdebstrap:mmdebstrap buildah:buildah bwrap:bubblewrap
  images=$(absolute "${IMAGE_DIR:-$root/target/images}")
  mkdir -p "$images/context"
  buildah=(buildah --root "$images/storage" --runroot "$images/run" --storage-driver vfs)
  "${buildah[@]}" rm --all >/dev/null
  if ! "${buildah[@]}" inspect --type image base &>/dev/null; then
    mmdebstrap --quiet --variant=apt --include=passwd bookworm "$images/base.tar"
    base=$("${buildah[@]}" from scratch)
    "${buildah[@]}" add --quiet "$base" "$images/base.tar" /
    "${buildah[@]}" config --env PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin "$base"
    "${buildah[@]}" commit --quiet --rm --format docker "$base" base >/dev/null
    rm "$images/base.tar"
  fi
}

# build_from NAME DOCKERFILE [OPTION...]: its context is $images/context.
build_from() {
  local container
  "${buildah[@]}" build --quiet --layers --format docker --isolation chroot --pull-never --tag "$1" \
    --build-arg BASE=localhost/base --file "$2" "${@:3}" "$images/context" >/dev/null
  container=$("${buildah[@]}" from --pull-never "$1")
  "${buildah[@]}" mount "$container" >/dev/null
  "${buildah[@]}" inspect "$container" >"$images/$1.json"
  "${buildah[@]}" rmi --prune &>/dev/null || true
}

# build_image NAME PROGRAMS DOCKERFILE: the programs of that directory replace the build stage.
build_image() {
  local program built=$images/build/source/target/release
  mkdir -p "$built"
  for program in gryadka gryadka-etcd gryadkactl perseus raftkvd; do
    strip -o "$built/$program" "$2/$program"
  done
  build_from "$1" "$3" --build-context "build=$images/build"
}
