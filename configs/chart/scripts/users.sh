# shellcheck shell=bash disable=SC2034,SC2154 # common.sh shares its variables.
# Makes the users of gryadka-etcd match the values. Each of them has one role, helm:NAME, which
# also tells it from a user that somebody has added by hand.

# ensure METHOD BODY: a call that has succeeded before is no error.
ensure() {
  local response
  response=$(call "$@" 2>&1) || [[ $response == *'already exists'* ]] || { say "$response" && return 1; }
}

# set_password NAME: creates the user if needed. An unchanged password keeps its tokens valid.
set_password() {
  local secret user
  secret=$(password "$1") || return
  user=$(SECRET=$secret jq -n --arg name "$1" '{$name, password: env.SECRET}')
  ensure auth/user/add "$user" || return
  [[ -n $(log_in "$1" "$1" 2>/dev/null) ]] || call auth/user/changepw "$user" >/dev/null
}

# set_permission ROLE read|write PREFIX: makes this the role's only permission.
set_permission() {
  local wanted held revoked
  wanted=$(jq -nc --arg access "$2" --argjson prefix "$3" '{
    permType: (if $access == "write" then "READWRITE" else "READ" end),
    key: (if $prefix == "" then "\u0000" else $prefix end | @base64),
    range_end: (if $prefix == "" then "\u0000" else $prefix | explode | .[-1] += 1 | implode end | @base64)}')
  call auth/role/grant "{\"name\": \"$1\", \"perm\": $wanted}" >/dev/null || return
  held=$(call auth/role/get "{\"role\": \"$1\"}") || return
  for revoked in $(jq -c --arg role "$1" --argjson wanted "$wanted" \
    '.perm[] | select([.key, .range_end] != [$wanted.key, $wanted.range_end]) | {$role, key, range_end}' <<<"$held"); do
    call auth/role/revoke "$revoked" >/dev/null || return
  done
}

apply_users() {
  local name role prefix roles
  root_key=root
  if ! authorization >/dev/null; then
    say "if root's password has changed, put the former one into the Secret as root-previous"
    [[ -s $passwords/root-previous ]] && root_key=root-previous || return
  fi
  set_password root || return
  root_key=root
  ensure auth/role/add '{"name": "root"}' && ensure auth/user/grant '{"user": "root", "role": "root"}' || return
  while read -r name role prefix; do
    set_password "$name" && ensure auth/role/add "{\"name\": \"helm:$name\"}" &&
      set_permission "helm:$name" "$role" "$prefix" &&
      ensure auth/user/grant "{\"user\": \"$name\", \"role\": \"helm:$name\"}" || return
  done <"$chart/users"
  roles=$(call auth/role/list) || return
  for name in $(jq -r '.roles[] | capture("^helm:(?<name>[\\w.-]+)$").name' <<<"$roles"); do
    cut -d' ' -f1 "$chart/users" | grep -qxF "$name" && continue
    call auth/user/delete "{\"name\": \"$name\"}" >/dev/null || ! call auth/user/get "{\"name\": \"$name\"}" >/dev/null || return
    call auth/role/delete "{\"role\": \"helm:$name\"}" >/dev/null || return
  done
  [[ -n $(authorization) ]] || call auth/enable >/dev/null
}
