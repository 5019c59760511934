# shellcheck shell=bash
# shellcheck disable=SC1090 # It reads files that exist only at run time.
set -x
start() (
  set -a
  source <(sed -n 's|/var/[a-z]*/||; s/^Environment=//p' "$ROOT/configs/$1.service")
  source <(sed 's|/var/[a-z]*/||' "$ROOT/configs/$1.default")
  eval "$(sed -n 's|^ExecStart=/usr/bin/||p' "$ROOT/configs/$1.service")"
)
mkdir -m 700 gryadka-etcd gryadka-archive
start gryadka-etcd 2>member.log &
gryadkactl v3 put k v
start gryadka-archive &
until gryadkactl backup --verify gryadka-archive | grep 'revisions 2'; do sleep 0.2; done
until grep Put gryadka-etcd/audit.log; do sleep 0.2; done
! grep -E 'unknown variable|no effect' member.log
