#!/usr/bin/env bash
# Deploy a cluster over SSH: copy the binary and each deployment file to the
# node's host, start the nodes that are not running, wait until all are ready,
# and upload the connection matrix.
#
#   bin/autoconfig_remote_servers.sh [--dry-run | --stop] [CONFIG [MATRIX]]
#
# CONFIG is the cluster file (default: configs/ten-nodes.json). Each node is
# deployed to its "host", or else its listen address. Safe to repeat. Environment:
#
#   SSH_CONFIG   a file for `ssh -F`: users, ports, keys
#   REMOTE_DIR   install directory, relative to the remote home (default: gryadka)
#
# Examples:
#
#   bin/autoconfig_remote_servers.sh --dry-run cluster.json
#   bin/autoconfig_remote_servers.sh cluster.json matrix
#   bin/autoconfig_remote_servers.sh cluster.json --stop
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

read_arguments 0 2 --dry-run --stop -- "$@"
case ${!given[*]} in
  "") mode=start ;;
  --dry-run) mode=dry-run ;;
  --stop) mode=stop ;;
  *) refuse "--dry-run and --stop are mutually exclusive; give one of them" ;;
esac
config=$(absolute "${words[0]:-$root/configs/ten-nodes.json}")
matrix=${words[1]:+$(input "${words[1]}")}
control=$(binary gryadkactl)
node=$(binary gryadka)
remote=${REMOTE_DIR:-gryadka}
options=(-o BatchMode=yes -o ConnectTimeout=10)
[[ -z ${SSH_CONFIG:-} ]] || options=(-F "$(absolute "$SSH_CONFIG")" "${options[@]}")

cd "$root"
deployment=deployment/$(basename "$config" .json)
files=$("$control" deploy "$config" --out "$deployment")
mapfile -t files <<<"$files"

# host_of FILE: under which name others reach its node, or where it listens.
host_of() {
  local address
  address=$(sed -n 's/^  "host": "\(.*\)",$/\1/p' "$1")
  [[ -z $address ]] || { printf '%s\n' "$address"; return; }
  address=$(grep -oE '"(client|peer|admin)": *"[^"]+"' "$1" | head -n 1 | cut -d '"' -f 4)
  [[ -n $address ]] || { echo "$1: the node has no listen address, so its host is unknown" >&2; return 1; }
  address=${address%:*}
  address=${address#[}
  printf '%s\n' "${address%]}"
}

# copy FILE SUM HOST PATH: unless a file with that sum is there already.
copy() {
  if [[ $(ssh -n "${options[@]}" "$3" "mkdir -p '${4%/*}' && cksum 2>/dev/null <'$4'" || true) != "$2" ]]; then
    # Aside first: a program that runs cannot be overwritten.
    ssh "${options[@]}" "$3" "cat >'$4.new' && chmod 755 '$4.new' && mv '$4.new' '$4'" <"$1"
  fi
}
program_sum=$(cksum <"$node")

# What is done on the host, in the node's directory, with the node's name as $1.
runs='pid=$(cat node.pid 2>/dev/null) && tr "\0" " " 2>/dev/null <"/proc/$pid/cmdline" | grep -qF "$PWD/gryadka "'
# systemd-run makes one dollar of two.
start="$runs"' && exit 0
rm -f node.pid
if [ "$(id -u)" = 0 ] && [ -d /run/systemd/system ]; then
  systemctl reset-failed "gryadka-$1" 2>/dev/null
  systemd-run --quiet --unit "gryadka-$1" --working-directory "$PWD" \
    sh -c "echo \$\$\$\$ >node.pid; exec \"$PWD/gryadka\" \"$1.json\" >>node.log 2>&1"
else
  setsid nohup sh -c "echo \$\$ >node.pid; exec \"$PWD/gryadka\" \"$1.json\"" >>node.log 2>&1 </dev/null &
fi'
# A node that has exited stays a zombie until process 1 collects it, which in a container may be late.
stop="$runs"' || { echo "$1 does not run"; exit 0; }
kill -TERM "$pid"
is_alive() { grep -qs "^State:.[^ZX]" "/proc/$pid"/task/*/status; }
for _ in $(seq 100); do is_alive || break; sleep 0.1; done
! is_alive || kill -KILL "$pid"
rm -f node.pid
echo "$1 is stopped"'

for file in "${files[@]}"; do
  [[ $file == *.json ]] || continue
  name=$(basename "$file" .json)
  host=$(host_of "$file")
  there=$remote/$name
  case $mode in
    dry-run)
      echo "$name: $host: copy $node and $file to $there/, start $there/gryadka $name.json"
      continue
      ;;
    stop) ssh -n "${options[@]}" "$host" "mkdir -p '$there' && cd '$there' && set -- '$name' && $stop" ;;
    start)
      copy "$node" "$program_sum" "$host" "$there/gryadka"
      copy "$file" "$(cksum <"$file")" "$host" "$there/$name.json"
      ssh -n "${options[@]}" "$host" "cd '$there' && set -- '$name' && $start"
      ;;
  esac
done

own_pids() {
  for file in "${files[@]}"; do
    [[ $file == *.json ]] || continue
    name=$(basename "$file" .json)
    if ! ssh -n "${options[@]}" "$(host_of "$file")" "cd '$remote/$name' && $runs && cat node.pid"; then
      echo "$name has exited" >&2
      return 1
    fi
  done
}

case $mode in
  dry-run) echo "then wait until all are ready${matrix:+, and upload $matrix}" ;;
  start)
    if ! wait_and_upload "$config" "$matrix" own_pids; then
      echo "not all nodes came up; see node.log in $remote/NODE on their hosts" >&2
      exit 1
    fi
    ;;
esac
