#!/usr/bin/env bash
# Restarts this pod's member as the only one of a new cluster, after a majority is lost for good:
#
#   kubectl exec gryadka-0 -- bash /etc/gryadka/chart/recover.sh --yes-i-lose
# shellcheck source=configs/chart/scripts/common.sh
source "$(dirname "$0")/common.sh"

[[ ${1:-} == --yes-i-lose ]] ||
  fail "writes that this member has not stored would be lost; to accept that, add --yes-i-lose"
! within 10 read_members 2>/dev/null || fail "the cluster has a quorum, and repairs its members itself"
# The Service or the credentials may be at fault instead. A probe needs neither.
for n in {0..6}; do
  ! request '' "$(endpoints "$n")/readyz" &>/dev/null || fail "the cluster has a quorum: $NAME-$n is ready"
done
jq -e '.cluster and .stage == "Intact"' "$record" &>/dev/null ||
  fail "this pod has no intact data; choose another one, or restore a backup"
touch "$volume/recover"
sync "$volume"
say "$POD restarts as a new cluster; run \`helm upgrade --reuse-values\` to add the other pods"
kill -TERM 1
