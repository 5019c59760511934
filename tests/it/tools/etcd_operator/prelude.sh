# shellcheck shell=bash
set -x
# exits CODE TEXT COMMAND... requires that exit code, and TEXT in the output, which stays in `out`.
exits() {
  local code=0
  "${@:3}" >out 2>&1 || code=$?
  cat out
  ((code == $1)) && grep -q -- "$2" out
}
# Repeats a command until it succeeds. The test's own deadline ends the wait.
eventually() { until "$@"; do sleep 0.2; done; }
# member N FLAGS... starts a member at 127.0.0.N.
member() {
  gryadka-etcd --name "m$1" --{listen,advertise}-client-urls="http://127.0.0.$1:2379" \
    --{listen,initial-advertise}-peer-urls="http://127.0.0.$1:2380" --election-timeout 2000 "${@:2}" 2>"m$1.log" &
}
