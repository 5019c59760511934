# shellcheck shell=bash
# shellcheck disable=SC2086 # Some variables hold several arguments.
set -x
export ETCDCTL_ENDPOINTS=127.0.0.1:2379 XDG_STATE_HOME=$PWD/state
fails() { if "${@:2}" >out 2>&1; then exit 1; fi; cat out; grep -q -- "$1" out; }
soon() { local last=$((SECONDS + 100)); until "$@"; do ((SECONDS < last)); sleep 0.1; done; }
end() { kill -9 $1; wait $1 || true; }
start() { env -C data "$@" 2>>server.log & server=$!; soon curl -so /dev/null 127.0.0.1:2379/version; }
fresh() { [[ ! $server ]] || end $server; rm -rf data; mkdir data; start "$@"; }
member() { fresh gryadka-etcd --bcrypt-cost=4 "$@"; soon etcdctl member list; }
protect() { etcdctl user add root:tulip; etcdctl user grant-role root root; etcdctl auth enable; }
now() { date -u +%FT%T.%3NZ; }
kept() { [[ $(find . -name "$1.kept-*" | wc -l) == "$2" ]]; }
