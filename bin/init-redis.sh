#!/usr/bin/env bash
# Generate the configuration of an acceptor's Redis server:
#
#   bin/init-redis.sh ACCEPTOR [CLUSTER.json]
#
# Writes deployment/ACCEPTOR/redis.conf in the repository.
# The default cluster file is configs/gryadka-redis-cluster.json.
#
# Examples:
#
#   bin/init-redis.sh a1
#   bin/init-redis.sh a1 cluster.json
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

read_arguments 1 2 -- "$@"
acceptor=${words[0]}
cluster=$(absolute "${words[1]:-$root/configs/gryadka-redis-cluster.json}")
program=$(binary gryadkactl)

cd "$root"
written=$("$program" deploy "$cluster" "$acceptor")
printf '%s\n' "$written"
if [[ $written != *redis.conf ]]; then
  echo "$acceptor is not an acceptor in Redis; wrote a node's deployment file instead" >&2
  exit 2
fi
echo "start it with: redis-server $root/deployment/$acceptor/redis.conf"
