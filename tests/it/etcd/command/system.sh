# shellcheck shell=bash
# shellcheck disable=SC1091 # It reads files that exist only at run time.
PATH=$GRYADKA_BIN:/usr/local/bin:$PATH
systemctl() {
  case $1 in
  show) if [[ $3 == MainPID ]]; then cat /etc/pid; else cat /etc/systemd/system/etcd.service.d/*.conf; fi ;;
  kill) kill -s "$3" "$(</etc/pid)" ;;
  restart) systemctl stop && systemctl start ;;
  start)
    command=$(sed -n 's/^ExecStart=\(..*\)/\1/p' /etc/systemd/system/etcd.service.d/*.conf || echo etcd)
    (set -a; . /etc/default/etcd; eval "exec $command") >&2 &
    echo $! >/etc/pid
    until etcdctl get probe >&2; do sleep 0.1; done ;;
  stop)
    kill "$(</etc/pid)" || true
    # A process has closed its files once none of its threads is running.
    while grep -qs '^State:.[^Z]' "/proc/$(</etc/pid)"/task/*/status; do sleep 0.05; done ;;
  esac
}
# The only member is this machine, where it has a directory of its own.
ssh() { (cd /etc/host && eval "${*: -1}"); }
# Writes through the server that runs, and prints which one that is.
write() {
  until etcdctl put "$1" value; do sleep 0.1; done
  curl -s --noproxy '*' "$ETCDCTL_ENDPOINTS/version" | grep -q gryadka && name=gryadka || name=etcd
  echo "seen: $name $(etcdctl get '' --prefix -w fields | grep -E '"(Revision|Key)"' | tr -d ' \n')"
}
systemctl start etcd
write a
