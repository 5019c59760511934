# shellcheck shell=bash disable=SC2154
# Part of real-node.sh: checks the machine, and unpacks the system that all hosts share.

packages=(systemd dbus containerd runc docker.io containernetworking-plugins iptables iproute2 conntrack procps openssl
  redis-tools python3 openssh-server openssh-client etcd-client logrotate sudo)

do_check() {
  local name missing=()
  for name in apt-get cc dpkg flock ip jq nsenter openssl pivot_root setpriv strip unshare; do
    command -v "$name" >/dev/null || missing+=("the program $name")
  done
  grep -qsx VERSION_CODENAME=bookworm /etc/os-release || missing+=("Debian 12, whose apt fetches the hosts' packages")
  grep -qw overlay /proc/filesystems || missing+=("the overlay file system")
  if ((EUID == 0)); then
    for name in cpu cpuacct devices memory pids; do
      [[ -w /sys/fs/cgroup/$name/tasks ]] || missing+=("a writable cgroup v1 hierarchy for $name")
    done
    unshare --net --mount --pid --ipc --uts --cgroup --fork sh -c 'ip link add type bridge && ip link add type veth' 2>/dev/null ||
      missing+=("new namespaces with bridge and veth devices")
  else
    missing+=(root)
  fi
  ((${#missing[@]} == 0)) || fail "this machine cannot run test hosts, which need:$(printf '\n  %s' "${missing[@]}")"
}

do_prepare() {
  do_check
  mkdir -p "$REAL_NODE/labs"
  exec 9>"$REAL_NODE/lock" && flock 9
  ! grep -qsxF "${packages[*]}" "$REAL_NODE/prepared" || return 0
  [[ -z $(ls "$REAL_NODE/labs") ]] || fail "the prepared system is outdated, but those in $REAL_NODE/labs use it; run down for each"
  rm -f "$REAL_NODE/prepared"
  unshare --mount --pid --uts --ipc --fork --mount-proc "$self" _unpack >"$REAL_NODE/prepare.log" 2>&1 ||
    fail "see $REAL_NODE/prepare.log"
  echo "${packages[*]}" >"$REAL_NODE/prepared"
}

do__unpack() {
  local mirror
  cd "$REAL_NODE" || exit
  rm -rf --one-file-system system debootstrap debootstrap_*.deb
  # shellcheck disable=SC2016
  mirror=$(apt-get indextargets --no-release-info --format '$(REPO_URI)' | sed -n '\|/debian/$|p' | sed -n 1p)
  apt-get download debootstrap && dpkg -x debootstrap_*.deb debootstrap
  # The Dockerfile asks for curl and jq, and has no mirror when it runs.
  DEBOOTSTRAP_DIR=$PWD/debootstrap/usr/share/debootstrap debootstrap/usr/sbin/debootstrap \
    --variant=minbase --include=curl,jq bookworm system "$mirror"
  tar -C system --one-file-system -cf base.tar --exclude=./{etc/{apt/sources.list,resolv.conf},'dev/*','var/cache/apt/*'} \
    --exclude=./{'var/lib/apt/lists/*_*',usr/share/{doc,man,locale,info}} .
  printf '#!/bin/sh\nexit 101\n' | install /dev/stdin system/usr/sbin/policy-rc.d
  # This machine's apt downloads the packages, and they are installed without a network.
  apt-get install -y -qq --download-only --no-install-recommends -o "Dir::State::status=$PWD/system/var/lib/dpkg/status" \
    -o "Dir::Cache::archives=$(mkdir -p system/debs/partial && realpath system/debs)" "${packages[@]}"
  mount -t proc -o ro proc system/proc
  unshare --net chroot system env -i PATH=/usr/sbin:/usr/bin DEBIAN_FRONTEND=noninteractive sh -c \
    'mv /debs/*.deb /tmp && apt-get install -y -qq --no-install-recommends -o Dir::Etc::sourcelist=/dev/null \
       -o Dpkg::Options::=--force-unsafe-io /tmp/*.deb && apt-get clean && rm -r /debs /tmp/*.deb /var/lib/apt/lists/*_*'
  rm system/usr/sbin/policy-rc.d system/etc/apt/sources.list
  cc -static -Os -o pause -x c - <<'END'
#include <signal.h>
#include <unistd.h>
static void leave(int number) { _exit(0); }
int main(void) { signal(SIGTERM, leave); signal(SIGCHLD, SIG_IGN); for (;;) pause(); }
END
}
