#!/usr/bin/env bash
# `helm test`: writes a key through the Service, and reads it through every member.
# shellcheck source=configs/chart/scripts/common.sh
source "$(dirname "$0")/common.sh"

keyspace=()
[[ $PROTOCOL != raft ]] || keyspace=(v3)
key=helm-test/$RANDOM$RANDOM
value=$(date -u +%FT%TZ)
read_members
ctl "${keyspace[@]}" put --endpoints "$service" --ttl 60s "$key" "$value" >/dev/null
for n in "${members[@]}"; do
  found=$(ctl "${keyspace[@]}" get --endpoints "$(endpoints "$n")" "$key")
  [[ $found == "$value" ]] || fail "$NAME-$n has \"$found\" in $key instead of \"$value\""
done
echo "wrote $key and read it through ${#members[@]} members"
ctl status --endpoints "$(endpoints "${members[@]}")"
((${#members[@]} == REPLICAS)) || fail "there are $REPLICAS replicas; run \`helm upgrade\` again"
