# Shared by the scripts beside it; not run by itself.

# install_packages PROGRAM:PACKAGE...: installs with apt the packages whose
# programs are missing. Their services are not started: whoever needs a server
# starts one.
install_packages() {
  local pair missing=() as_root=() policy=/usr/sbin/policy-rc.d
  for pair in "$@"; do
    command -v "${pair%%:*}" >/dev/null || missing+=("${pair##*:}")
  done
  ((${#missing[@]})) || return 0
  echo "installing ${missing[*]}" >&2
  ((EUID == 0)) || as_root=(sudo)
  "${as_root[@]}" apt-get update -qq
  if [[ -e $policy ]]; then
    policy=
  else
    printf '#!/bin/sh\nexit 101\n' | "${as_root[@]}" tee "$policy" >/dev/null
    "${as_root[@]}" chmod +x "$policy"
    trap '"${as_root[@]}" rm -f /usr/sbin/policy-rc.d' EXIT
  fi
  DEBIAN_FRONTEND=noninteractive "${as_root[@]}" apt-get install -y -qq "${missing[@]}" >/dev/null
  [[ -z $policy ]] || "${as_root[@]}" rm -f "$policy"
  trap - EXIT
}

# build_unless_given [OPTION...]: builds the programs, unless GRYADKA_BIN names their directory.
build_unless_given() {
  [[ -n ${GRYADKA_BIN:-} ]] || cargo build --release --bins "$@" --manifest-path "$root/Cargo.toml"
}

# optimize_unless_given: builds the programs that are shipped and sets GRYADKA_BIN to their directory,
# unless that is set already. Without the tools for a profile, it warns and builds plain programs.
optimize_unless_given() {
  local status=0
  [[ -z ${GRYADKA_BIN:-} ]] || return 0
  "$root/bin/optimize" --zookeeper >&2 || status=$?
  case $status in
    0) GRYADKA_BIN=$root/target/optimized/bin ;;
    3)
      build_unless_given --features zookeeper --target-dir "$root/target"
      echo "warning: built plain programs, which are slower; bin/optimize says what it lacks" >&2
      GRYADKA_BIN=$root/target/release
      ;;
    *) exit "$status" ;;
  esac
}

# fetch_etcd_35: exports ETCD_BIN, a directory with etcd 3.5 and its etcdctl. Unless that is set
# already, unpacks Debian 13's packages from the configured mirror into target/, installing nothing.
fetch_etcd_35() {
  local directory=$root/target/etcd-3.5 mirror package
  if [[ -z ${ETCD_BIN:-} && ! -x $directory/usr/bin/etcd ]]; then
    mirror=$(apt-get indextargets --no-release-info --format '$(REPO_URI)' | sed -n '\|/debian/$|p')
    [[ -n $mirror ]] || refuse "apt has no Debian mirror; set ETCD_BIN to the directory of etcd 3.5"
    mkdir -p "$directory"/{lists/partial,none}
    echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] ${mirror%%$'\n'*}" \
      trixie main >"$directory/sources.list"
    local apt=(apt-get -qq -o "Dir::Cache=$directory" -o "Dir::State::lists=$directory/lists"
      -o "Dir::Etc::sourcelist=$directory/sources.list" -o "Dir::Etc::sourceparts=$directory/none")
    "${apt[@]}" update
    (cd "$directory" && "${apt[@]}" download etcd-client/trixie etcd-server/trixie)
    for package in "$directory"/*.deb; do dpkg -x "$package" "$directory"; done
  fi >&2
  ETCD_BIN=$(absolute "${ETCD_BIN:-$directory/usr/bin}")
  export ETCD_BIN
  [[ -x $ETCD_BIN/etcd ]] || refuse "there is no etcd in $ETCD_BIN; see ETCD_BIN"
}

# build_etcd RELEASE: prints a directory under target/ with etcd, etcdctl and etcdutl of release 3.6
# or 3.7, which Debian lacks. They are built from their Go modules when they are not there.
build_etcd() {
  local -A versions=([3.6]=3.6.17 [3.7]=3.7.4)
  local version=${versions[$1]:-} directory pair
  [[ -n $version ]] || refuse "etcd $1 is not among the releases that are tested"
  directory=$root/target/etcd-$version
  if [[ ! -x $directory/etcd ]]; then
    command -v go >/dev/null || refuse "building etcd $1 needs Go 1.27"
    mkdir -p "$directory"
    # `go install` refuses these modules because of their replace directives.
    echo "module etcd" >"$directory/go.mod"
    go -C "$directory" get go.etcd.io/etcd/{etcdctl,etcdutl,server}/v3@v"$version" || return
    for pair in etcdctl:etcdctl etcdutl:etcdutl etcd:server; do
      go -C "$directory" build -buildvcs=false -o "${pair%:*}" "go.etcd.io/etcd/${pair#*:}/v3" || return
    done
  fi >&2
  printf '%s\n' "$directory"
}
