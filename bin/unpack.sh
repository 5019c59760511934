# shellcheck shell=bash
# Provides Debian's programs without installing them. Other scripts source this file after lib.sh.
#
# The packages, and the libraries that this machine lacks, are unpacked under target/packages/tree.
# target/packages/bin has a launcher for each program. None of this needs root.

unpacked=$(absolute "${CARGO_TARGET_DIR:-${root:?}/target}")/packages
# Debian leaves the sbin directories out of an ordinary user's path.
export PATH=$PATH:/usr/sbin:/sbin:$unpacked/bin

# unpack_packages PACKAGE...: unpacks the packages and their missing dependencies.
unpack_packages() {
  local archive package apt=(apt-get -qq -o Debug::NoLocking=true -o "APT::Sandbox::User=$(id -un)"
    -o "Dir::Cache=$unpacked/cache" -o "Dir::State::lists=$unpacked/lists" -o "Dir::Log=$unpacked"
    --config-file "$unpacked/apt.conf")
  command -v apt-get >/dev/null || return 1
  echo "unpacking $(printf '%s\n' "$@" | sort -u | xargs) into $unpacked" >&2
  mkdir -p "$unpacked"/{tree,lists/partial,cache/archives/partial}
  # The system's hooks would update or clean the system's caches.
  printf '#clear APT::Update::%s;\n' Pre-Invoke Post-Invoke Post-Invoke-Success >"$unpacked/apt.conf"
  "${apt[@]}" update >&2 || return 1
  apt+=(install --download-only --reinstall --no-install-recommends)
  touch "$unpacked/incomplete"
  # A package that this release lacks must not cost the others.
  "${apt[@]}" "$@" >&2 || for package in "$@"; do "${apt[@]}" "$package" >&2 || true; done
  for archive in "$unpacked"/cache/archives/*.deb; do
    [[ -e $archive ]] || continue
    # The C library must match the system's dynamic loader.
    [[ $archive == */libc6_*.deb ]] || dpkg-deb --extract "$archive" "$unpacked/tree" || return 1
    rm "$archive"
  done
  rm "$unpacked/incomplete"
}

# write_launcher PROGRAM: puts an unpacked program on the path.
write_launcher() {
  local tree=$unpacked/tree file=$1 libraries directory path='' options=() variables
  libraries=lib/$(uname -m)-linux-gnu
  variables=("LD_LIBRARY_PATH=$tree/usr/$libraries:$tree/$libraries:$tree/usr/$libraries/pulseaudio")
  case $1 in
    iptables*)
      file=${1/iptables/iptables-nft}
      variables+=("XTABLES_LIBDIR=$tree/usr/$libraries/xtables")
      ;;
    sshd)
      # Since OpenSSH 9.8, the server consists of several programs.
      directory=$tree/usr/lib/openssh
      [[ ! -e $directory/sshd-session ]] || options+=("-oSshdSessionPath=\"$directory/sshd-session\"")
      [[ ! -e $directory/sshd-auth ]] || options+=("-oSshdAuthPath=\"$directory/sshd-auth\"")
      ;;
    chromium)
      # The browser crashes without a font.
      variables+=("FONTCONFIG_FILE=$unpacked/fonts.conf")
      printf '%s\n' '<fontconfig><dir>/usr/share/fonts</dir>' \
        '<dir prefix="relative">tree/usr/share/fonts</dir>' \
        '<cachedir prefix="xdg">fontconfig</cachedir></fontconfig>' >"$unpacked/fonts.conf"
      ;;
  esac
  # usr/bin/chromium is a script with absolute paths, so the browser's own directory comes first.
  for directory in usr/lib/chromium usr/bin usr/sbin bin sbin; do
    [[ -x $tree/$directory/$file ]] && path=$tree/$directory/$file && break
  done
  [[ -n $path ]] || return 1
  printf '#!/bin/sh\nexport %s\nexec %s %s "$@"\n' "${variables[*]@Q}" "${path@Q}" "${options[*]@Q}" \
    >"$unpacked/bin/$1"
  chmod +x "$unpacked/bin/$1"
}

# provide_programs PROGRAM:PACKAGE...: unpacks the programs that are not on the path, and fails if
# it cannot provide all of them.
provide_programs() {
  local pair missing=() status=0
  # An interrupted run may have left a program without its libraries.
  [[ ! -e $unpacked/incomplete ]] || rm -rf "${unpacked:?}"/{bin,tree,incomplete}
  mkdir -p "$unpacked/bin"
  for pair in "$@"; do
    # A launcher has absolute paths, which are wrong once the checkout has moved.
    rm -f "$unpacked/bin/${pair%%:*}"
    type -P "${pair%%:*}" >/dev/null || write_launcher "${pair%%:*}" || missing+=("$pair")
  done
  ((${#missing[@]})) || return 0
  unpack_packages "${missing[@]##*:}" || return 1
  for pair in "${missing[@]}"; do write_launcher "${pair%%:*}" || status=1; done
  return "$status"
}

# provide_test_programs: provides what the tests in Rust run.
provide_test_programs() {
  provide_programs redis-server:redis-server redis-cli:redis-tools redis-benchmark:redis-tools \
    etcd:etcd-server etcdctl:etcd-client prometheus:prometheus promtool:prometheus \
    ssh:openssh-client ssh-keygen:openssh-client sshd:openssh-server \
    chromium:chromium chromedriver:chromium-driver ip:iproute2 \
    certutil:libnss3-tools pk12util:libnss3-tools \
    iptables:iptables iptables-restore:iptables \
    kill:procps pgrep:procps pkill:procps ps:procps strace:strace wrk:wrk curl:curl \
    python3:python3 openssl:openssl xz:xz-utils faketime:faketime mount:mount
}
