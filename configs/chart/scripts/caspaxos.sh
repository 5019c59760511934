# shellcheck shell=bash disable=SC2034,SC2154 # common.sh shares its variables.
# The membership of CASPaxos. Pod N runs the node pN.NAME, the proposer pN and the acceptor aN.

authorization() { [[ ! -d $passwords ]] || echo "Bearer $(password root)"; }

read_members() {
  local token responses
  token=$(authorization) || return
  # The first request makes the node learn the newest configuration. All share one connection.
  responses=$(request "$token" --fail-early "$service"/{readyz,configuration,version}) ||
    { say "$responses" && return 1; }
  responses=$(jq -s '.[1] + .[2] | .lists = [.accept, .prepare | [.nodes[].id[1:]]]' <<<"$responses")
  read -ra members < <(jq -r '.lists | add | unique | join(" ")' <<<"$responses")
  read -ra joining < <(jq -r '.lists | .[0] - .[1] + (.[1] - .[0]) | join(" ")' <<<"$responses")
  needs_rescan=$(jq .rescanNeeded <<<"$responses")
  cluster_id=$(jq -r .clusterId <<<"$responses")
}

# cluster_file "NODES" "PROPOSERS" "INITIAL ACCEPTORS": prints a cluster file, given lists of ordinals.
cluster_file() {
  local n nodes=() acceptors=() proposers=() initial=() IFS=$' \n' listen any=0.0.0.0
  [[ ! -e /proc/net/if_inet6 ]] || any='[::]'
  for n in $3; do initial+=("\"a$n\""); done
  local majority=$((${#initial[@]} / 2 + 1))
  for n in $(tr ' ' '\n' <<<"$1 $2 $3" | sort -u); do
    listen="\"peer\": \"$any:2380\""
    if among "$n" "${2//$'\n'/ }"; then
      listen+=", \"client\": \"$any:2379\", \"admin\": \"$any:8200\", \"redis\": \"$any:6379\""
      proposers+=("\"p$n\": {\"node\": \"p$n.$NAME\", \"acceptors\": [$(IFS=, && echo "${initial[*]}")],
        \"quorum\": {\"read\": $majority, \"write\": $majority}}")
    fi
    nodes+=("\"p$n.$NAME\": {\"host\": \"$(host "$n")\", \"data_dir\": \"/var/lib/gryadka/caspaxos\",
      \"listen\": {$listen}}")
    acceptors+=("\"a$n\": {\"node\": \"p$n.$NAME\", \"storage\": {\"embedded\": {}}}")
  done
  IFS=,
  echo "{\"cluster\": \"$NAME\", \"insecure\": true,"
  [[ $SCHEME == http ]] || echo '"tls": {"directory": "/tmp/tls"},'
  [[ ! -d $passwords ]] || echo '"users": "/tmp/users.json",'
  echo "\"nodes\": {${nodes[*]}}, \"acceptors\": {${acceptors[*]}}, \"proposers\": {${proposers[*]}}}"
}

# Writes /tmp/users.json. Any other user than root is left out if it has no password, so that the
# server still starts.
write_users() {
  local name role prefix secret users=()
  password root >/dev/null || return
  while read -r name role prefix; do
    secret=$(password "$name") || continue
    [[ $prefix == '""' ]] && prefix= || prefix=", \"keys\": $prefix"
    users+=("\"$name\": {\"role\": \"$role\", \"token\": \"$(printf %s "$secret" | sha256sum | cut -c-64)\"$prefix}")
  done < <(echo 'root admin ""' && cat "$chart/users")
  (IFS=, && echo "{${users[*]}}") >/tmp/users.new && mv /tmp/users.new /tmp/users.json
}

# acceptors COMMAND [N]: runs `gryadkactl acceptors` through the members other than N.
acceptors() {
  read_members || return
  cluster_file "${2:-}" "$(without "${2:-}" "${members[@]}")" "${members[*]}" >/tmp/cluster.json
  ctl acceptors "$1" ${2:+"a$2"} --cluster /tmp/cluster.json
}

add_member() { acceptors grow "$1"; }

remove_member() { acceptors shrink "$1"; }

finish_change() {
  local n
  for n in "${joining[@]}"; do
    if ((n < $1)); then add_member "$n"; else remove_member "$n"; fi || return
  done
  read_members || return
  ! "$needs_rescan" || acceptors rescan
}
