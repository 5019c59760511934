# shellcheck shell=bash
# Shared by the campaign scripts.

lib=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=bin/lib.sh
source "$lib/../../../bin/lib.sh"
# shellcheck source=bin/packages.sh
source "$root/bin/packages.sh"
# The interpreter that .python-version selects. It is a path, because sudo changes PATH.
python=$(cd "$root" && python3 -c 'import sys; print(sys.executable)')
previous_release=f77dc2eb
campaigns=$(dirname "$lib")
export PYTHONPATH=$lib:$campaigns PYTHONDONTWRITEBYTECODE=1

# use_debian_python [MODULE:PACKAGE...]: switches to Debian's interpreter, which sees Debian's
# libraries and which the postgres user can run. It installs the packages whose modules are missing.
use_debian_python() {
  local pair
  python=/usr/bin/python3
  for pair; do
    "$python" -c "import ${pair%%:*}" 2>/dev/null || install_packages "${pair#*:}:${pair#*:}"
  done
}

# install_python REQUIREMENT...: installs into CAMPAIGN_VENV, or into a temporary virtual
# environment. It is outside the checkout because the postgres user must be able to read it.
install_python() {
  if [[ -z ${CAMPAIGN_VENV:-} ]]; then
    CAMPAIGN_VENV=$(mktemp -d)
    trap 'rm -rf "$CAMPAIGN_VENV"' EXIT
    chmod 755 "$CAMPAIGN_VENV"
  fi
  [[ -x $CAMPAIGN_VENV/bin/python ]] || "$python" -m venv "$CAMPAIGN_VENV"
  python=$(absolute "$CAMPAIGN_VENV")/bin/python
  "$python" -m pip install --quiet --disable-pip-version-check "$@"
}

# install_from_conda PROGRAM:PACKAGE...: installs the missing ones under KUBE_PREFIX, and sets
# kube_bin to the directory of its programs.
install_from_conda() {
  local prefix pair verb=create missing=()
  prefix=$(absolute "${KUBE_PREFIX:-$HOME/.cache/kube}")
  kube_bin=$prefix/bin
  for pair; do [[ -x $kube_bin/${pair%%:*} ]] || missing+=("${pair#*:}"); done
  ((${#missing[@]})) || return 0
  command -v micromamba >/dev/null || refuse "install micromamba, or set KUBE_PREFIX"
  [[ ! -d $prefix/conda-meta ]] || verb=install
  micromamba "$verb" -q -y -p "$prefix" --override-channels -c conda-forge "${missing[@]}" >&2
}

install_kubernetes() {
  install_packages openssl:openssl
  install_from_conda kube-apiserver:kubernetes-server=1.34.3 kubectl:kubernetes-client=1.34.3
}

# build_go MODULE PROGRAM
build_go() {
  command -v go >/dev/null || refuse "this campaign needs Go 1.27"
  go -C "$1" build -buildvcs=false -o "$2"
}

# build_java SOURCES DIRECTORY: fills DIRECTORY/jars as SOURCES/pom.xml says, and DIRECTORY/classes.
build_java() {
  local sources=$1 directory=$2
  install_packages javac:default-jdk-headless mvn:maven
  if ! cmp -s "$sources/pom.xml" "$directory/pom.xml"; then
    rm -rf "$directory"
    mvn --quiet --batch-mode --file "$sources/pom.xml" -DoutputDirectory="$directory/jars" \
      org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies
    cp "$sources/pom.xml" "$directory"
  fi
  javac -proc:none -cp "$directory/jars/*" -d "$directory/classes" "$sources"/*.java
} >&2

# provide_etcds RELEASE...: sets etcds to the directories of these releases of etcd, or of those
# that ETCD_RELEASES lists.
provide_etcds() {
  local release
  etcds=()
  for release in ${ETCD_RELEASES:-$*}; do
    case $release in
      3.4) etcds+=(/usr/bin) ;;
      3.5) fetch_etcd_35 && etcds+=("$ETCD_BIN") ;;
      *) etcds+=("$(build_etcd "$release")") ;;
    esac
  done
}

# run_isolated SUBJECT/SCRIPT [ARGS]: runs as root in new namespaces, so that ports and firewall
# rules are private and no server outlives the script. The shell, process 1, reaps orphans.
run_isolated() {
  local as_root=() server
  ((EUID == 0)) || as_root=(sudo)
  server=$(binary gryadka)
  "${as_root[@]}" env "GRYADKA_BIN=$(dirname "$server")" "ETCD_BIN=${ETCD_BIN:-}" \
    "PYTHONPATH=$PYTHONPATH" PYTHONDONTWRITEBYTECODE=1 \
    unshare --net --ipc --pid --mount-proc --kill-child \
    bash -c '"$@"; exit' init "$python" -u "$campaigns/$1" "${@:2}"
}

# build_previous_release: sets GRYADKA_BEFORE to its binaries, unless that is set already.
build_previous_release() {
  local former=$previous_release source
  if [[ -z ${GRYADKA_BEFORE:-} ]]; then
    source=$root/target/before
    git -C "$root" cat-file -e "$former^{commit}" 2>/dev/null ||
      refuse "this clone lacks commit $former: git fetch --unshallow"
    [[ -e $source/.git ]] || git clone --quiet --no-checkout "$root" "$source"
    git -C "$source" fetch --quiet
    git -C "$source" checkout --quiet "$former"
    cargo build --release --bins --manifest-path "$source/Cargo.toml" \
      --target-dir "$source/target"
    GRYADKA_BEFORE=$source/target/release
  fi
  GRYADKA_BEFORE=$(absolute "$GRYADKA_BEFORE")
}
