# shellcheck shell=bash
v2=http://127.0.0.1:2379/v2/keys
# hold COMMAND... returns when that contender holds its lock. It sets `holder`, and writes `token`.
hold() {
  rm -f token
  # shellcheck disable=SC2016 # The inner shell expands it.
  "$@" --ttl 600 -- sh -c 'echo "${GRYADKA_FENCING_TOKEN:-$ETCD_LOCK_REV}" >token; exec sleep 600' &
  holder=$!
  eventually test -s token
}
resign() {
  kill "$holder"
  wait "$holder" || true
}
is_held() { exits 4 'is held' gryadkactl "$@" --wait 0s -- true; }
# queue_has NAME COUNT
queue_has() { (($(etcdctl get --prefix "$1/" --keys-only | grep -c .) == $2)); }
created() { curl -sf "$v2/$1" | sed 's/.*"createdIndex":\([0-9]*\).*/\1/'; }
