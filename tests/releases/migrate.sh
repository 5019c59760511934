#!/usr/bin/env bash
# Runs the steps of docs/origins/migrate.md in an unpacked fixture (the working directory).
#
#   tests/releases/migrate.sh caspaxos|redis|raft|raftkvd
#
# Uses gryadka-migrate from $GRYADKA_BIN if it is there, and builds it otherwise.
set -euo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)

case ${1:-} in
  caspaxos | redis | raft) nodes=(deployment/*.json) ;;
  raftkvd) nodes=(raftkvd-?) ;;
  *)
    echo "usage: $0 caspaxos|redis|raft|raftkvd" >&2
    exit 2
    ;;
esac

tool=$(cd "$root" && realpath -m "${GRYADKA_BIN:-.}/gryadka-migrate")
if [[ ! -x $tool ]]; then
  (cd "$root" && cargo build --release --package gryadka-migrate)
  tool=$(cd "$root" && realpath "${CARGO_TARGET_DIR:-target}/release/gryadka-migrate")
fi

if [[ $1 == redis ]]; then
  servers=()
  trap 'kill "${servers[@]}"; wait' EXIT
  for settings in deployment/*/redis.conf; do
    : >"$settings.log"
    redis-server "$settings" >>"$settings.log" &
    servers+=($!)
    until grep -qi 'ready to accept connections' "$settings.log"; do
      kill -0 $! || { cat "$settings.log" >&2 && exit 1; }
      sleep 0.05
    done
  done
fi

id=$(od -An -N8 -tx8 /dev/urandom | tr -d ' ')
# One run per node, as on separate hosts.
for node in "${nodes[@]}"; do
  "$tool" --cluster-id "$id" "$node"
done
