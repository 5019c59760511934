#!/usr/bin/env bash
# Starts a member's server, whose command is the arguments. It first asks the running cluster, if
# there is one, whether this pod is a member: that decides how the server starts, and whether the
# volume holds the leftovers of a former member. Without a response, nothing is moved or deleted.
# shellcheck source=configs/chart/scripts/common.sh
source "$(dirname "$0")/common.sh"
# Process 1 has no default action for a signal.
trap 'exit 0' TERM

me=${POD##*-}
server=("$@")

# The image of release 0.4.0 has no curl. It can run an existing member, but cannot join as a new one.
ask_cluster() { command -v curl >/dev/null && within "$1" read_members 2>/dev/null; }

is_counted_on() {
  if [[ $PROTOCOL == raft ]]; then
    # A member that is still joining gets all its data from the leader.
    among "$me" "${members[@]}" && ! among "$me" "${joining[@]}"
  else
    # An acceptor that was removed stays untouched until the others have rescanned its keys.
    among "$me" "${members[@]}" || "$needs_rescan"
  fi
}

# A quorum has just confirmed that it does not count on this volume.
clear_leftovers() {
  [[ -d $data ]] || return 0
  local owner target=$volume/removed
  owner=$(cat "$record" "$data/configuration.json" 2>/dev/null | jq -rs 'map(.cluster // .clusterId // empty)[0]') || true
  if [[ $owner == "$cluster_id" || -z $(find "$data" -name manifest) ]]; then
    say "deleting the data of a former member of this cluster"
  else
    target=$volume/other-cluster-$(date -u +%Y%m%dT%H%M%SZ)
    say "this volume's data may be another cluster's; moving it to $target"
  fi
  mv --no-target-directory "$data" "$target"
  sync "$volume"
  rm -rf "$volume/removed"
}

# initial_cluster ORDINAL...
initial_cluster() {
  local n
  for n; do echo "$NAME-$n=$(peer_url "$n")"; done | paste -sd,
}

start_raft() {
  if [[ -e $volume/recover ]]; then
    "${server[@]}" --initial-cluster="$(initial_cluster "$me")" --force-new-cluster &
    local recovering=$!
    until request '' http://127.0.0.1:2381/readyz &>/dev/null; do
      kill -0 "$recovering" || { rm "$volume/recover" && fail "the recovery has failed"; }
      sleep 1
    done
    rm "$volume/recover" && sync "$volume"
    kill "$recovering" && wait "$recovering"
  fi
  if "$has_cluster"; then
    among "$me" "${members[@]}" || say "waiting until \`helm upgrade\` adds this pod to the members"
    until among "$me" "${members[@]}"; do
      sleep 1
      ask_cluster 0 || true
    done
    server+=(--initial-cluster="$(initial_cluster "${members[@]}")")
    ((${#members[@]} == 1)) || server+=(--initial-cluster-state=existing)
  else
    # A member with data ignores this list. An empty one needs all others to be empty too.
    server+=(--initial-cluster="$(initial_cluster "${replicas[@]}")")
  fi
  exec "${server[@]}"
}

credentials() { cat "$tls"/* "$passwords"/* "$chart/users" 2>/dev/null | sha256sum || true; }

# Unlike gryadka-etcd, gryadka reads its certificates and users again only on SIGHUP.
reload_on_change() {
  local loaded=$1 now
  while sleep 5; do
    now=$(credentials)
    [[ $now != "$loaded" ]] || continue
    [[ ! -d $passwords ]] || write_users || continue
    # The server takes the signal only once it listens.
    (: </dev/tcp/127.0.0.1/2379) 2>/dev/null || continue
    kill -HUP $$
    loaded=$now
  done
}

start_caspaxos() {
  local initial loaded
  # Until the first change of the acceptors, every node must list those that founded the cluster.
  initial=$(grep -so '"a[0-6]"' "$data/configuration.json" | tr -d '"a' | sort -u) || true
  if [[ -z $initial ]]; then
    if "$has_cluster"; then initial=${members[*]}; else initial=${replicas[*]}; fi
  fi
  loaded=$(credentials)
  [[ ! -d $passwords ]] || write_users
  mkdir -p /tmp/tls
  ln -sf "$tls/ca.crt" /tmp/tls/ca.pem
  ln -sf "$tls/tls.crt" "/tmp/tls/p$me.$NAME.pem"
  ln -sf "$tls/tls.key" "/tmp/tls/p$me.$NAME.key"
  cluster_file "" "$me ${replicas[*]}" "$initial" >/tmp/cluster.json
  gryadkactl deploy /tmp/cluster.json "p$me.$NAME" --out /tmp >/dev/null
  if [[ -e $volume/recover ]]; then
    rm "$volume/recover" && sync "$volume"
    gryadkactl recover "/tmp/p$me.$NAME.json" --yes-i-lose
  fi
  [[ ! -d $tls && ! -d $passwords ]] || reload_on_change "$loaded" &
  exec "${server[@]}" "/tmp/p$me.$NAME.json"
}

mapfile -t replicas < <(seq 0 $((REPLICAS - 1)))
rm -rf "$volume/removed"
has_cluster=false
[[ -e $volume/recover ]] || ! ask_cluster 1 || has_cluster=true
if "$has_cluster"; then
  is_counted_on || clear_leftovers
elif "${RESTORES:?}" && [[ ! -d $data ]]; then
  touch "$volume/awaits-restore"
fi
! "$RESTORES" || [[ ! -e $volume/awaits-restore ]] || server+=(--await-restore)
"start_$PROTOCOL"
