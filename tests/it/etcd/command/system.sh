# shellcheck shell=bash
# shellcheck disable=SC1091 # It reads files that exist only at run time.
systemctl() {
  case $1 in
  start)
    command=$(sed -n 's/^ExecStart=\(..*\)/\1/p' /etc/systemd/system/etcd.service.d/* || echo etcd)
    (set -a; . /etc/default/etcd; eval "exec $command") &
    server=$! ;;
  stop) kill "$server" || true; wait "$server" || true ;;
  esac
}
# Writes through the server that runs, and prints which one that is.
write() {
  until etcdctl put "$1" value; do sleep 0.1; done
  curl -s --noproxy '*' "$ETCDCTL_ENDPOINTS/version" | grep -q gryadka && name=gryadka || name=etcd
  echo "seen: $name $(etcdctl get '' --prefix -w fields | grep -E '"(Revision|Key)"' | tr -d ' \n')"
}
systemctl start etcd
write a
