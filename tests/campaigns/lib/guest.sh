#!/usr/bin/env bash
# Runs a command as root in a small Debian guest with its own kernel, cgroup v2 and systemd.
#
#   guest.sh DIRECTORY COMMAND [ARGUMENT]...
#
# The command starts in a copy of DIRECTORY. Its output arrives over a serial port, and its exit code
# is returned. 125 means that the guest ended without one.
#
# The guest has one emulated CPU, 768 MiB and no network device. Its clock counts instructions, so a
# busy host causes no timeouts in it. It has Python, BusyBox and $GRYADKA_BIN/gryadka-etcd, whose unit
# is installed but not started.
#
# It needs root on Debian 12 for amd64, with current package lists. It installs nothing: the first run
# unpacks QEMU, Linux 6.12 and the guest's packages into $GUEST_CACHE (default: target/guest). It also
# boots the kernel once and saves it, so later runs begin at the mounting of the disks. Delete that
# directory after changing how it is made. $GUEST_CONSOLE names a file for the kernel's messages.
# shellcheck disable=SC2317  # `cached` calls the functions by name.
set -Eeuo pipefail
trap 'exit 125' ERR

checkout=$(dirname "${BASH_SOURCE[0]}")/../../..
bin=${GRYADKA_BIN:-$checkout/target/release}
configs=$checkout/configs
cache=${GUEST_CACHE:-$checkout/target/guest}
[ $# -gt 1 ] || { sed -n '2,/^# shellcheck/{/shellcheck/!s/^# \?//p}' "$0" >&2; exit 125; }
job=$1
shift

mkdir -p "$cache"
cache=$(realpath "$cache")
work=$(mktemp -d "$cache/run.XXXXXX")
qemu=''
trap '[ -z "$qemu" ] || kill -KILL "$qemu" 2>/dev/null || true; rm -rf "$work"' EXIT
trap 'exit 125' INT TERM

# Lists what apt would install.
needed() { apt-get --simulate --no-install-recommends install "$@" | awk '$1 == "Inst" { print $2 }'; }

# Unpacks packages into a directory, without running their scripts.
unpack() {
  local target=$1 package
  shift
  mkdir -p "$target" "$work/debs"
  (cd "$work/debs" && apt-get -qq -o APT::Sandbox::User=root download "$@")
  for package in "$work"/debs/*.deb; do dpkg-deb --fsys-tarfile "$package" | tar -x --keep-directory-symlink -C "$target"; done
  rm -r "$work/debs"
}

make_qemu() {
  # shellcheck disable=SC2046
  unpack "$1" $({ needed qemu-system-x86; printf '%s\n' qemu-system-{x86,common,data} seabios busybox-static; } | sort -u)
}

make_kernel() {
  local package version module tree=$work/tree start=$work/start
  package=$(apt-cache pkgnames "linux-image-6.12." | grep -- '-cloud-amd64$' | sort -V | tail -1)
  version=${package#linux-image-}
  mkdir -p "$tree/usr/lib" "$start"/{bin,dev,modules,root} "$1"
  ln -s usr/lib "$tree/lib"
  unpack "$tree" "$package"
  cp "$tree/boot/vmlinuz-$version" "$1/vmlinuz"
  # The modules that the guest loads, each set in the order of its dependencies.
  modules() {
    local file name
    for name in "$@"; do
      file=$(find "$tree/lib/modules/$version" -name "${name//_/[-_]}.ko*" | head -1)
      [ -n "$file" ] || continue
      case $file in *.xz) xz -dc "$file" ;; *) cat "$file" ;; esac >"$work/$name.ko"
      # shellcheck disable=SC2046
      modules $(tr '\0' '\n' <"$work/$name.ko" | grep -a '^depends=' | cut -d= -f2 | tr ,- ' _')
      echo "$name"
    done
  }
  for module in $(modules virtio_pci virtio_blk crc32c_generic ext4 | awk '!seen[$0]++'); do
    cp "$work/$module.ko" "$start/modules/"
    echo "$module" >>"$start/modules/order"
  done
  cp "$cache/qemu/bin/busybox" "$start/bin/"
  cat >"$start/init" <<'END'
#!/bin/busybox sh
b=/bin/busybox
$b mount -t devtmpfs dev /dev
for module in $($b cat /modules/order); do $b insmod /modules/$module.ko; done
# The booted kernel is saved while it waits here, with blank disks. It must then forget their sizes.
echo waiting-for-a-job
until [ -n "$($b dd if=/dev/vdc count=1 2>/dev/null | $b tr -d '\0')" ]; do $b usleep 20000; done
$b rmmod virtio_blk && $b insmod /modules/virtio_blk.ko
$b mount -t ext4 /dev/vda /root
$b mount -t ext4 -o ro /dev/vdb /root/opt
$b tar -x -f /dev/vdc -C /root
$b umount /dev
. /root/etc/start
END
  chmod +x "$start/init"
  (cd "$start" && find . | bin/busybox cpio -o -H newc 2>/dev/null) >"$1/initrd"
  rm -r "$tree"
}

make_root() {
  local root=$work/root name
  mkdir -p "$root"/usr/{bin,sbin,lib,lib64} "$root"/{job,opt}
  for name in bin sbin lib lib64; do ln -s "usr/$name" "$root/$name"; done
  # shellcheck disable=SC2046
  unpack "$root" $(needed -o Dir::State::status=/dev/null base-files base-passwd bash dash coreutils grep sed util-linux mount libc-bin \
    libgcc-s1 login passwd systemd busybox-static python3)
  rm -rf "$root"/usr/share/{doc,man,locale,info}
  for name in passwd group; do cp "$root/usr/share/base-passwd/$name.master" "$root/etc/$name"; done
  for name in $("$root/bin/busybox" --list); do
    [ -e "$root/bin/$name" ] || [ -L "$root/bin/$name" ] || [ -e "$root/sbin/$name" ] || ln -s busybox "$root/bin/$name"
  done
  echo 0123456789abcdef0123456789abcdef >"$root/etc/machine-id"
  echo guest >"$root/etc/hostname"
  echo '127.0.0.1 localhost guest' >"$root/etc/hosts"
  # Compiling these in the guest would take longer than its boot.
  chroot "$root" /usr/bin/python3 -I -c \
    'import argparse, dataclasses, encodings.idna, http.client, json, pathlib, subprocess, tempfile, typing'
  for name in getty.target systemd-{sysusers,firstboot,journal-catalog-update,update-done,modules-load,binfmt,random-seed,pstore}.service \
    ldconfig.service kmod-static-nodes.service modprobe@.service {dev-hugepages,sys-kernel-{debug,tracing,config},sys-fs-fuse-connections}.mount; do
    ln -s /dev/null "$root/etc/systemd/system/$name"
  done
  rm -f "$root"/lib/systemd/system-generators/*
  cat >"$root/etc/systemd/system/job.service" <<'END'
[Unit]
Wants=basic.target
After=basic.target
[Service]
ExecStart=/sbin/run-job
OOMScoreAdjust=-900
OOMPolicy=continue
LimitNOFILE=65536
END
  cat >"$root/sbin/run-job" <<'END'
#!/bin/sh
exec </dev/null >/dev/ttyS1 2>&1
stty -F /dev/ttyS1 -opost
cd /job && sh /etc/job
echo $? >/dev/ttyS2
# This waits until the port has sent everything.
stty -F /dev/ttyS1 -opost
busybox sync
busybox reboot -f
END
  chmod +x "$root/sbin/run-job"
  mke2fs -q -t ext4 -E lazy_itable_init=0 -d "$root" "$1" 4G >/dev/null
  rm -r "$root"
}

# machine ROOT PROGRAMS JOB: sets the array `machine` to QEMU's command.
machine() {
  local libraries=$cache/qemu/usr/lib/x86_64-linux-gnu
  # The kernel would spend much of its boot on these.
  local skipped=ftrace_check_for_weak_functions,tracer_init_tracefs,trace_eval_init,slab_sysfs_init,jent_mod_init
  # shellcheck disable=SC2054
  machine=(env "TMPDIR=$work" "LD_LIBRARY_PATH=$libraries:$cache/qemu/lib/x86_64-linux-gnu" "QEMU_MODULE_DIR=$libraries/qemu"
    "$cache/qemu/usr/bin/qemu-system-x86_64" -L "$cache/qemu/usr/share/qemu" -L "$cache/qemu/usr/share/seabios"
    -nodefaults -nic none -display none -no-reboot -accel tcg -icount shift=0 -cpu Westmere,+rdrand -smp 1 -m 768
    -kernel "$kernel/vmlinuz" -initrd "$kernel/initrd"
    -append "console=ttyS0 quiet panic=-1 mitigations=off cryptomgr.notests init_on_alloc=0 initcall_blacklist=$skipped"
    -drive "if=virtio,format=raw,snapshot=on,file=$1" -drive "if=virtio,format=raw,readonly=on,file=$2"
    -drive "if=virtio,format=raw,readonly=on,file=$3")
}

# Saves a kernel that has booted but has seen no disk. Each guest starts from there.
make_booted() {
  truncate -s 1M "$work"/blank{1..3}
  machine "$work"/blank{1..3}
  mkfifo "$work/monitor"
  : >"$work/console"
  "${machine[@]}" -serial "file:$work/console" -serial null -serial null -monitor stdio <"$work/monitor" >/dev/null &
  qemu=$!
  exec 8>"$work/monitor"
  until grep -q waiting-for-a-job "$work/console"; do kill -0 "$qemu"; sleep 0.5; done
  printf 'migrate_set_parameter max-bandwidth 10G\nmigrate "exec:cat >%s"\nquit\n' "$1" >&8
  wait "$qemu"
  qemu=''
  exec 8>&-
}

# cached PATH FUNCTION
cached() { [ -e "$1" ] || { "$2" "$work/made"; mv "$work/made" "$1"; }; }

exec 9>"$cache/lock"
flock 9
kernel=$cache/linux
cached "$cache/qemu" make_qemu
cached "$kernel" make_kernel
cached "$cache/root.img" make_root
booted=$kernel/booted
cached "$booted" make_booted
exec 9>&-

# The guest mounts this at /opt.
mkdir "$work/programs"
cp -L "$bin/gryadka-etcd" "$work/programs"
mke2fs -q -t ext4 -O ^has_journal -d "$work/programs" "$work/programs.img" 1G >/dev/null

# The files that are laid over the guest's root. The unit is installed as docs/install.md says.
top=$work/top
mkdir -p "$top"/{usr/bin,etc/default,etc/systemd/system}
ln -s /opt/gryadka-etcd "$top/usr/bin/"
cp -rL "$job" "$top/job"
install -m 644 "$configs/gryadka-etcd.service" "$top/etc/systemd/system/"
install -m 644 "$configs/gryadka-etcd.default" "$top/etc/default/gryadka-etcd"
cp "$configs/debian/postinst" "$top/etc/postinst"
printf '%q ' "$@" >"$top/etc/command"
printf '%s\n' 'sh /etc/postinst || exit 125' 'exec bash /etc/command' >"$top/etc/job"
cat >"$top/etc/start" <<END
/bin/busybox date -s @$(date +%s) >/dev/null
exec /bin/busybox switch_root /root /lib/systemd/systemd --unit=job.service
END
tar -c -C "$top" -f "$work/job.tar" .

machine "$cache/root.img" "$work/programs.img" "$work/job.tar"
: >"$work/code"
"${machine[@]}" -incoming "exec:cat '$booted'" -serial "file:${GUEST_CONSOLE:-$work/console}" \
  -chardev stdio,id=out,signal=off -serial chardev:out -serial "file:$work/code" </dev/null &
qemu=$!
wait "$qemu" 2>/dev/null || true
qemu=''
code=$(tr -dc 0-9 <"$work/code")
exit "${code:-125}"
