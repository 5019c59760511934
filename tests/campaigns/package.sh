#!/usr/bin/env bash
# what an operator types, from installing to recovering, with the package in a bare Debian
#
#   bin/campaign package
#
# Nodes run there as the service of systemd runs them: its user, its directory, and no
# other file of this machine. Then `bin/campaign image` runs on the same programs.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../../bin/lib.sh"
source "$root/bin/packages.sh"

help_if_asked "$@"
cd "$root"
install_packages debootstrap:debootstrap
# The package's programs have more features than those of the other campaigns.
env -u GRYADKA_BIN bin/package --plain
system=$(mktemp -d)
chmod 755 "$system"
declare -A nodes=()
clean_up() {
  (($? == 0)) || tail "$system"/root/*.log || true
  ((${#nodes[@]} == 0)) || kill -9 "${nodes[@]}" 2>/dev/null || true
  rm -rf "$system"
}
trap clean_up EXIT
debootstrap --variant=minbase bookworm "$system" http://deb.debian.org/debian >/dev/null
rm -f "$system"/var/cache/apt/archives/*.deb
cp target/debian/gryadka_*.deb "$system/root/gryadka.deb"
home=$HOME
export HOME=/root DEBIAN_FRONTEND=noninteractive
export GRYADKA_CLUSTER=/etc/gryadka/cluster.json GRYADKA_CACERT=/etc/gryadka/certs/ca.pem

# Types a command there, and shows it with what it prints.
typed() {
  printf '\n$ %s\n' "$1"
  # The demo finds its binary through /proc. The mount ends with the command.
  unshare --mount bash -c "mount -t proc proc '$system/proc' && exec \"\$@\"" - \
    chroot "$system" bash -c "cd && $1"
}
# systemctl start gryadka@NODE
start() {
  chroot --userspec=gryadka "$system" \
    sh -c "cd /var/lib/gryadka && exec gryadka /etc/gryadka/$1.json" 2>>"$system/root/$1.log" &
  nodes[$1]=$!
}
# systemctl stop gryadka@NODE, or kill it
stop() {
  kill "${2:--TERM}" "${nodes[$1]}"
  { wait "${nodes[$1]}" || [[ -n ${2:-} ]]; } 2>/dev/null
  unset "nodes[$1]"
}
# The key that all steps are about has the value that it should have.
check_color() {
  typed 'gryadkactl get color'
  [[ $(chroot "$system" gryadkactl get color) == "$1" ]]
}

chroot "$system" apt-get update -qq
typed 'apt-get install -qq ./gryadka.deb'
typed 'gryadka --base-port 18000 --duration 2s && rm -r data'
# systemd makes the directory.
chroot "$system" install -d -m 700 -o gryadka /var/lib/gryadka
mkdir -p "$system/etc/gryadka/certs"
sed 's|127.0.0.1|127.0.9.1|g; s|^  "nodes"|  "tls": { "directory": "/etc/gryadka/certs" },\n  "users": "/etc/gryadka/users.json",\n&|' \
  configs/gryadka-cluster.json >"$system$GRYADKA_CLUSTER"

typed 'gryadkactl certs /etc/gryadka/cluster.json'
typed 'gryadkactl user ann /etc/gryadka/users.json --role admin | tee token'
GRYADKA_TOKEN=$(<"$system/root/token")
export GRYADKA_TOKEN
typed 'chown gryadka /etc/gryadka/certs/* /etc/gryadka/users.json'

typed 'gryadkactl deploy /etc/gryadka/cluster.json --out /etc/gryadka'
typed 'gryadkactl check /etc/gryadka/p?.json'
for node in p1 p2 p3; do start "$node"; done
typed 'gryadkactl status --wait 30s'
typed 'gryadkactl put color green'

typed 'gryadkactl backup monday.backup'
typed 'gryadkactl backup --verify monday.backup'

# All data is lost.
for node in p1 p2 p3; do stop "$node" -KILL; done
rm -r "$system"/var/lib/gryadka/*
for node in p1 p2 p3; do start "$node"; done
typed 'gryadkactl status --wait 30s >/dev/null && gryadkactl restore monday.backup'
check_color green

typed 'gryadkactl certs /etc/gryadka/cluster.json p1 --days 90 && chown gryadka /etc/gryadka/certs/*'
log=$system/root/p1.log
: >"$log"
kill -HUP "${nodes[p1]}" # systemctl reload gryadka@p1
timeout 10 sh -c "until grep 'valid until' '$log'; do sleep 0.1; done"

# The package again: bin/campaign upgrade has the release before.
typed 'apt-get install -qq --reinstall ./gryadka.deb'
for node in p1 p2 p3; do
  stop "$node"
  start "$node"
  typed 'gryadkactl status --wait 30s'
done
check_color green

# Most nodes are lost for good.
for node in p1 p2 p3; do stop "$node" -KILL; done
rm -r "$system"/var/lib/gryadka/data/p[23]
typed 'runuser -u gryadka -- sh -c "cd /var/lib/gryadka && gryadkactl recover /etc/gryadka/p1.json --yes-i-lose"'
start p1
check_color green
stop p1

# What systemd makes of the service. It looks for the program at its place.
chroot "$system" apt-get install -y -qq --no-install-recommends systemd man-db >/dev/null 2>&1
for unit in gryadka@p1 gryadka-etcd gryadka-archive; do
  typed "systemd-analyze verify $unit.service"
  typed "systemd-analyze security --offline=true --threshold=20 $unit.service >score && tail -1 score"
done
# Installing enables nothing, and an upgrade keeps the settings.
[[ -z $(find "$system/etc/systemd" -name 'gryadka*') ]]
typed 'grep -x /etc/default/gryadka-etcd /var/lib/dpkg/info/gryadka.conffiles'
typed 'man gryadkactl | head -5'
typed 'ls /usr/share/gryadka/prometheus{,-archive}-alerts.yml /usr/share/gryadka/grafana-dashboard.json'

# The manifests' ports and settings are their own.
unset GRYADKA_CLUSTER GRYADKA_CACERT GRYADKA_TOKEN
HOME=$home GRYADKA_BIN=$system/usr/bin tests/campaigns/table.sh image
