# shellcheck shell=bash disable=SC2154
# Part of real-node.sh: makes container images without a registry.

# pack TAGS DIRECTORY [ENTRYPOINT]: prints the file of an image with Debian and the directory, which it deletes.
pack() {
  local file work
  file=$images/$(tr /: -- <<<"${1%% *}").tar work=$(mktemp -d)
  chmod 755 "$2" && tar -C "$2" -hcf "$work/top.tar" . && ln -s "$REAL_NODE/base.tar" "$work"
  (cd "$work" && openssl dgst -sha256 -r base.tar top.tar) | jq -Rn --arg entry "${3:-}" --arg cpu "$(dpkg --print-architecture)" '{
    architecture: $cpu, os: "linux", rootfs: {type: "layers", diff_ids: [inputs | "sha256:" + .[:64]]},
    config: {Env: ["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"], Entrypoint: ($entry | split(" "))}
  }' >"$work/config.json"
  jq -n --arg tags "$1" '[{Config: "config.json", RepoTags: ($tags | split(" ")), Layers: ["base.tar", "top.tar"]}]' >"$work/manifest.json"
  tar -C "$work" -hcf "$file" manifest.json config.json base.tar top.tar
  rm -r "$work" "$2" && echo "$file"
}

# The first program is the entry point. TAG may be several, with spaces between them.
do_wrap() {
  local top program
  [[ -d $state ]] || fail "run up first"
  top=$(mktemp -d) && mkdir -p "$top/usr/local/bin"
  for program in "${@:2}"; do ln -s "$(realpath "$program")" "$top/usr/local/bin/${program##*/}"; done
  pack "$1" "$top" "${2:+${2##*/}}"
}

do_build() {
  local top program file base builder
  file=$images/$(tr /: -- <<<"$2").tar top=$(mktemp -d)
  base=$(sed -n 's/^ARG BASE=//p' "$3/configs/Dockerfile") builder=$(sed -n 's/^FROM \(.*\) AS build/\1/p' "$3/configs/Dockerfile")
  mkdir -p "$top"/{built,usr/local/bin}
  for program in gryadka gryadka-etcd gryadkactl perseus raftkvd; do strip -o "$top/built/$program" "$4/$program"; done
  printf '#!/bin/sh\nmkdir target && cp -r /built target/release\n' | install /dev/stdin "$top/usr/local/bin/cargo"
  echo '#!/bin/sh' | install /dev/stdin "$top/usr/local/bin/strip"
  {
    on "$1" systemctl start docker
    on "$1" docker load <"$(pack "$builder" "$top")"
    on "$1" docker load <"$(do_wrap "$base")"
    tar -C "$3" -c configs | on "$1" docker build --quiet --network none --build-arg GRYADKA_BUILD=plain \
      --file configs/Dockerfile --tag "$2" -
  } >&2
  on "$1" docker save "$2" >"$file" && echo "$file"
}

do_load() {
  local file
  for file in "${@:2}"; do on "$1" ctr --namespace k8s.io images import - <"$file" >/dev/null; done
}
