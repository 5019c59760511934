#!/usr/bin/env bash
# Follows docs/run/etcd-three-hosts.md as printed, on four copies of a system that has the package,
# etcdctl, openssl, systemd and logrotate. Each copy has a network namespace.
#
#   etcd_guide.sh SYSTEM
#
# ssh and systemctl are stand-ins. A service gets its unit's user, directories, environment and
# command, but not its sandbox.
set -euo pipefail
if (($$ != 1)); then
  exec unshare --net --mount --pid --fork --kill-child --mount-proc bash "$0" "$@"
fi
system=$1
page=$(dirname "$0")/../../../docs/run/etcd-three-hosts.md
operator=/run/operator

# make_host NUMBER DIRECTORY
make_host() {
  mkdir -p "$2" /run/{upper,work}"$1"
  mount -t overlay -o "lowerdir=$system,upperdir=/run/upper$1,workdir=/run/work$1" overlay "$2"
  mount -t proc proc "$2/proc"
  mount --bind /dev "$2/dev"
  ip netns add "host$1"
  ip link add "veth$1" master switch up type veth peer name eth0 netns "host$1"
  ip -n "host$1" address add "10.0.0.$1/24" dev eth0
  ip -n "host$1" link set eth0 up
  ip -n "host$1" link set lo up
  touch "$2/network"
  mount --bind "/run/netns/host$1" "$2/network"
  install /run/{ssh,systemctl} "$2/usr/local/bin"
  # The guide must not need the other servers.
  rm "$2"/usr/bin/{gryadka,raftkvd}
}

mount -t tmpfs tmpfs /run
cat >/run/ssh <<'END'
#!/bin/bash
host=/hosts/${1##*.}
umask 022
exec env -i PATH="$PATH" nsenter --net="$host/network" chroot "$host" bash -c "${*:2}"
END
cat >/run/systemctl <<'END'
#!/bin/bash -e
unit=${!#}
setting() { sed -n "s/^$1=//p" "/usr/lib/systemd/system/$unit.service"; }
case $1 in
  stop)
    kill "$(<"/run/$unit.pid")"
    exec tail --pid "$(<"/run/$unit.pid")" -f /dev/null
    ;;
  enable) /bin/systemctl --root=/ enable "$unit" ;;
esac
user=$(setting User)
install -d -m 700 -o "$user" -g "$user" "/var/lib/$(setting StateDirectory)"
for name in $(setting LogsDirectory); do install -d -m 700 -o "$user" -g "$user" "/var/log/$name"; done
cd "$(setting WorkingDirectory)"
env -i $(setting Environment) bash -ac "source $(setting EnvironmentFile)
  exec setpriv --reuid $user --regid $user --clear-groups $(setting ExecStart)" &>>"/run/$unit.log" &
echo $! >"/run/$unit.pid"
END
ip link add switch up type bridge
make_host 4 $operator
for n in 1 2 3; do make_host $n $operator/hosts/$n; done

{
  # Hardened machines have this mask, and tar takes the resulting modes to the hosts.
  echo 'umask 077'
  # A reader pauses between the blocks.
  awk '/^```/ { is_code = $0 == "```sh"; if (is_code) print "sleep 3"; next } is_code' "$page"
  cat <<'END'
[[ $(etcdctl get /app/color --print-value-only) == blue ]]
if ETCDCTL_CERT=app.pem ETCDCTL_KEY=app.key etcdctl put /other x; then exit 1; fi
# The renewed certificate is in use, and a client's certificate does not open the peer port.
sleep 2
openssl s_client -connect 10.0.0.1:2379 -cert app.pem -key app.key </dev/null | openssl x509 | cmp - m1/member.pem
peer() { printf 'GET /version HTTP/1.0\r\n\r\n' | openssl s_client -quiet -connect 10.0.0.1:2380 -cert "$1.pem" -key "$1.key"; }
sh issue member
[[ $(peer member) == *HTTP/* && $(peer app) != *HTTP/* ]]
export ETCDCTL_ENDPOINTS=https://10.0.0.2:2379
etcdctl put before rotation
sleep 1
ssh root@10.0.0.2 logrotate --force /etc/logrotate.d/gryadka-etcd
etcdctl put after rotation
sleep 1
ssh root@10.0.0.2 'cd /var/log/gryadka-etcd && grep before audit.log.1 && grep after audit.log'
# A member that loses its disk comes back with the same settings.
ssh root@10.0.0.2 'systemctl stop gryadka-etcd && rm -r /var/lib/gryadka-etcd && systemctl start gryadka-etcd'
gryadkactl status --wait 60s
# All disks are lost.
for n in 1 2 3; do ssh root@10.0.0.$n 'systemctl stop gryadka-etcd && rm -r /var/lib/gryadka-etcd'; done
for n in 1 2 3; do
  ssh root@10.0.0.$n 'echo ETCD_AWAIT_RESTORE=true >>/etc/default/gryadka-etcd && systemctl start gryadka-etcd'
done
sleep 5
gryadkactl restore /var/lib/gryadka-archive --user "root:$(<root-password)"
[[ $(ETCDCTL_CERT=app.pem ETCDCTL_KEY=app.key gryadkactl v3 get /app/color) == blue ]]
ssh root@10.0.0.3 'systemctl stop gryadka-etcd && dpkg --purge gryadka && ls /var/lib/gryadka-etcd/*'
[[ -z $(find /hosts/3/etc/systemd -name 'gryadka*') ]]
END
} >$operator/guide
trap 'tail -n 15 $operator{,/hosts/?}/run/gryadka-*.log' ERR
env -i HOME=/root PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin \
  nsenter --net=$operator/network chroot $operator bash -ev /guide
echo "the guide works"
