# shellcheck shell=bash disable=SC2154
# Part of real-node.sh: boots and ends hosts, in their own namespaces and cgroups.

confined=(env -i container=other HOME=/root KUBECONFIG=/etc/kubernetes/admin.conf
  PATH=/usr/local/bin:/usr/sbin:/usr/bin:/opt/kube/bin setpriv --bounding-set
  "-sys_time,-sys_module,-sys_boot,-sys_rawio,-syslog,-audit_control,-audit_read,-mac_admin,-mac_override,-wake_alarm")

# A process ID counts only together with its start time, because IDs are reused.
started() { sed 's/.*) //' "/proc/$1/stat" 2>/dev/null | cut -d ' ' -f 20; }
remember() { echo "$2 $(started "$2")" >"$state/$1.pid"; }
pid_of() {
  local pid time
  [[ -s $state/$1.pid ]] && read -r pid time <"$state/$1.pid" && [[ $(started "$pid") == "$time" ]] && echo "$pid"
}

# Makes the cgroup of all hosts in each hierarchy, and the namespaces that hold their switch and their disks.
make_lab() {
  local name path rule pid
  [[ -e $REAL_NODE/prepared ]] || fail "run prepare first"
  do_check
  mkdir -p "$state/shared" "$images" && touch "$state/cgroups"
  while IFS=: read -r _ name path; do
    name=${name#name=} && name=${name:-unified}
    [[ -d /sys/fs/cgroup/$name ]] || continue
    path=/sys/fs/cgroup/$name${path%/}/real-node-$$
    mkdir "$path" && echo "$name $path" >>"$state/cgroups"
    case $name in
      cpuset)
        cat "$path/../cpuset.cpus" >"$path/cpuset.cpus" && cat "$path/../cpuset.mems" >"$path/cpuset.mems"
        echo 1 >"$path/cgroup.clone_children"
        ;;
      # By default, all hosts together would weigh as much as one thread. They get one core at most.
      cpu | cpu,*) echo 4096 >"$path/cpu.shares" && echo $((100000 * ${LAB_CORES:-1})) >"$path/cpu.cfs_quota_us" ;;
      memory) echo 8G >"$path/memory.limit_in_bytes" ;;
      pids) echo 8000 >"$path/pids.max" ;;
      devices)
        echo a >"$path/devices.deny"
        for rule in {b,c}' *:* m' 'c '{1:{3,5,7,8,9},5:{0,1,2},10:200,'136:*'}' rwm'; do echo "$rule" >"$path/devices.allow"; done
        ;;
    esac
  done </proc/self/cgroup
  setsid -f unshare --net --mount "$self" _switch </dev/null &>"$state/switch.log"
  within 20 pid_of switch
}

do__switch() {
  ip link add switch up type bridge
  remember switch $$
  exec sleep infinity
}

enter_cgroup() {
  local path
  while read -r _ path; do mkdir -p "$path/$1" && echo $$ >"$path/$1/cgroup.procs"; done <"$state/cgroups"
}

do__start() {
  enter_cgroup "node$1"
  exec nsenter --target "$(pid_of switch)" --mount unshare --net --mount --pid --ipc --uts --cgroup --fork "$self" _boot "$1"
}

# The host's first process.
do__boot() {
  local n=$1 disk=$state/node$1 name path pid m
  (($$ == 1)) || fail "use up"
  read -r pid _ </proc/self/stat && remember "$n" "$pid"
  ip link add eth0 type veth peer name "port$pid" netns "/proc/$(pid_of switch)/ns/net"
  nsenter --net="/proc/$(pid_of switch)/ns/net" ip link set "port$pid" master switch up
  ip link set lo up && ip address add "10.77.0.$n/24" dev eth0 && ip link set eth0 address "02:77:00:00:00:0$n" up
  ip route add 10.79.0.0/16 dev eth0
  for m in {1..9}; do ((m == n)) || ip route add "10.78.$m.0/24" via "10.77.0.$m"; done
  mkdir -p "$disk"/{upper,work,root}
  [[ -d $disk/var ]] || cp -a "$REAL_NODE/system/var" "$disk"
  mount -t overlay overlay -o "lowerdir=$REAL_NODE/system,upperdir=$disk/upper,workdir=$disk/work" "$disk/root"
  cd "$disk/root" && mount --bind "$disk/var" var
  [[ -d old ]] || configure "$n"
  [[ ! -e $disk/disks ]] || while read -r path; do
    mkdir -p ".$path" && mount --bind "$disk/disk${path//\//+}" ".$path"
  done < <(sort -u "$disk/disks")
  [[ ! -d $KUBE_PREFIX ]] || mount --bind -o ro "$KUBE_PREFIX" opt/kube
  mount --bind "$state/shared" shared
  mount -t proc proc proc
  mount --bind proc/sys/net proc/sys/net
  for path in proc/{sys,sysrq-trigger,irq,bus,fs}; do
    [[ ! -e $path ]] || { mount --rbind "$path" "$path" && mount -o remount,bind,ro "$path"; }
  done
  echo 1 >proc/sys/net/ipv4/ip_forward
  mount -t sysfs -o ro sysfs sys
  mount -t tmpfs -o mode=755 tmpfs sys/fs/cgroup
  while read -r name path; do mkdir "sys/fs/cgroup/$name" && mount --bind "$path/node$n" "sys/fs/cgroup/$name"; done <"$state/cgroups"
  mount -o remount,bind,ro sys/fs/cgroup
  mount -t tmpfs -o mode=755 tmpfs dev
  cp -a /dev/{null,zero,full,random,urandom,tty} dev && mkdir dev/pts && ln -s pts/ptmx dev/ptmx
  mount -t devpts -o newinstance,ptmxmode=666,gid=5 devpts dev/pts
  # The kubelet gets an empty kernel log, and read-only files with the tunables that it would otherwise try to set.
  ln -s null dev/kmsg
  for path in vm/{overcommit_memory=1,panic_on_oom=0} kernel/{panic=10,panic_on_oops=1,keys/root_max{keys=1000000,bytes=25000000}}; do
    echo "${path#*=}" >"$disk/${path##*/}" && mount --bind -o ro "$disk/${path##*/}" "proc/sys/${path%=*}"
  done
  [[ ! -w proc/sys/vm/swappiness && ! -w proc/sys/kernel/panic ]] || fail "/proc/sys is writable"
  pivot_root . old && hash -r && umount -l /old && mount --make-rshared /
  exec "${confined[@]}" /lib/systemd/systemd
}

# Only the lab's mount namespace has the disk, so the kernel frees the loop device when the lab ends.
do_disk() {
  [[ $* =~ ^[1-9]\ (/[a-z0-9_-]+)+\ [1-9][0-9]*$ ]] || fail "disk takes a host, an absolute path and a size in MiB"
  local point=$state/node$1/disk${2//\//+} inside files=()
  { command -v mkfs.ext4 && losetup --find; } &>/dev/null || fail "a disk needs mkfs.ext4 and a loop device"
  ! pid_of "$1" >/dev/null || fail "cut host $1 first"
  [[ -d $state ]] || make_lab
  inside=(nsenter --target "$(pid_of switch)" --mount)
  [[ ! -e $point.img ]] || { "${inside[@]}" umount "$point" && rm "$point.img"; }
  [[ ! -d $REAL_NODE/system$2 ]] || files=(-d "$REAL_NODE/system$2")
  mkdir -p "$point" && mkfs.ext4 -q -m 0 -b 4096 "${files[@]}" "$point.img" "$3M" >/dev/null
  "${inside[@]}" mount -o loop,nodev "$point.img" "$point"
  echo "$2" >>"$state/node$1/disks"
}

do_pid() { pid_of "$1" || fail "host $1 is not up"; }

do_up() {
  local n
  [[ -d $state ]] || make_lab
  for n in "${@:-1}"; do
    [[ $n == [1-9] ]] || fail "a host is a number from 1 to 9"
    pid_of "$n" >/dev/null || setsid -f "$self" _start "$n" </dev/null &>"$state/$n.log"
  done
  for n in "${@:-1}"; do within 90 on "$n" systemctl is-active containerd; done
}

do_exec() {
  local pid
  { pid=$(pid_of "$1") && [[ $(<"/proc/$pid/comm") == systemd ]]; } || fail "host $1 is not up; see $state/$1.log"
  enter_cgroup "node$1/commands"
  exec nsenter --target "$pid" --net --mount --pid --ipc --uts --cgroup "${confined[@]}" "${@:2}"
}

remove_cgroups() {
  local path
  while read -r _ path; do [[ ! -d $path/$1 ]] || find "$path/$1" -depth -type d -delete || return; done <"$state/cgroups"
}

do_cut() {
  local n pid
  for n in "$@"; do ! pid=$(pid_of "$n") || kill -KILL "$pid"; done
  for n in "$@"; do within 60 remove_cgroups "node$n"; done
}

do_cpu() { echo $(($(<"$(awk '$1 ~ /cpuacct/ { print $2 }' "$state/cgroups")/cpuacct.usage") / 1000000000)); }

do_down() {
  [[ -d $state ]] || return 0
  do_cut {1..9} switch
  within 60 remove_cgroups ""
  rm -rf --one-file-system "$state"
}
