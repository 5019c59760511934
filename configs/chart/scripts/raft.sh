# shellcheck shell=bash disable=SC2034,SC2154 # common.sh shares its variables.
# The membership of gryadka-etcd, through etcd's JSON gateway.

peer_url() { echo "$SCHEME://$(host "$1"):2380"; }

# gateway TOKEN METHOD: sends standard input. It prints the response, as an error if it is one.
gateway() {
  local response
  response=$(request "$1" --json @- "$service/v3/$2") || { say "$2: $response" && return 1; }
  echo "$response"
}

# log_in USER KEY: prints a token, or nothing while authentication is off.
log_in() {
  local secret response
  secret=$(password "$2") || return
  response=$(SECRET=$secret jq -n --arg name "$1" '{$name, password: env.SECRET}' |
    gateway '' auth/authenticate 2>&1) || {
    [[ $response == *'authentication is not enabled'* ]] && return
    say "$response" && return 1
  }
  jq -r .token <<<"$response"
}

authorization() { [[ ! -d $passwords ]] || log_in root "$root_key"; }

# call METHOD [BODY]: calls the gateway as root.
call() {
  local token
  token=$(authorization) && gateway "$token" "$1" <<<"${2:-"{}"}"
}

read_members() {
  local list n found
  list=$(gateway '' cluster/member/list <<<'{"linearizable": true}') || return
  members=() joining=() member_ids=()
  for n in {0..6}; do
    found=$(jq -r --arg url "$(peer_url "$n")" \
      '.members[] | select(.peerURLs[0] == $url) | "\(.ID) \(.name // "")"' <<<"$list") || return
    [[ -n $found ]] || continue
    members+=("$n")
    member_ids[n]=${found%% *}
    # A member gets its name when it has caught up for the first time.
    [[ -n ${found#* } ]] || joining+=("$n")
  done
  cluster_id=$(printf %016x "$(jq -r .header.cluster_id <<<"$list")")
}

add_member() {
  read_members || return
  among "$1" "${members[@]}" || call cluster/member/add "{\"peerURLs\": [\"$(peer_url "$1")\"]}" >/dev/null
}

remove_member() {
  read_members || return
  ! among "$1" "${members[@]}" || call cluster/member/remove "{\"ID\": \"${member_ids[$1]}\"}" >/dev/null
}

# Each change is one step, which the leader completes.
finish_change() { :; }
