#!/usr/bin/env bash
# Put or get a key, or print a node's internal state:
#
#   bin/client.sh CONFIG put KEY VALUE
#   bin/client.sh CONFIG get KEY
#   bin/client.sh CONFIG debug VARIABLE [IP PORT]
#
# CONFIG is the cluster file. VARIABLE is all, log, matchIndex, nextIndex,
# conn_mat or any other variable that `all` lists. IP PORT is an admin address.
# Write "--" before a key or value that is -h, --help or "--" itself.
# See gryadkactl --help for more commands.
#
# Examples:
#
#   bin/client.sh configs/ten-nodes.json put color green
#   bin/client.sh configs/ten-nodes.json put flag -- --help
#   bin/client.sh configs/ten-nodes.json get color
#   bin/client.sh configs/ten-nodes.json debug log 127.0.0.1 10300
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

help_if_asked "$@"
# In a complete put or get, a word that starts with a dash is a key or a value.
case ${2:-}:$# in
  put:4 | get:3) [[ $1 == -* || $3 == -- || ${4:-} == -- ]] || set -- -- "$@" ;;
esac
read_arguments 2 5 -- "$@"
config=${words[0]} verb=${words[1]}
words=("${words[@]:2}")
case $verb:${#words[@]} in
  put:2 | get:1 | debug:1 | debug:3) ;;
  *) refuse "Invalid operation" ;;
esac
exec "$(binary gryadkactl)" "$verb" --cluster "$config" -- "${words[@]}"
