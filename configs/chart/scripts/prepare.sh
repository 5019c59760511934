#!/usr/bin/env bash
# The hook before an upgrade or a rollback. It has the installed release's scripts and settings.
# shellcheck source=configs/chart/scripts/common.sh
source "$(dirname "$0")/common.sh"

if ! has_chart_command; then
  # A rollback to the chart of an earlier release runs this in that release's image.
  [[ $3 == "$IDENTITY" ]] || fail "this cluster runs $IDENTITY"
  [[ -d /etc/gryadka/passwords ]] || ! "$HAS_USERS" || fail "auth.existingSecret must stay set"
  current=$(bash "$files/kubernetes.sh" GET "apis/apps/v1/namespaces/$NAMESPACE/statefulsets/$NAME" | jq .spec.replicas)
  # That release's later hook removes members without pods, as long as a majority is left.
  ((2 * $1 > current)) || fail "lower replicas to $1 with \`helm upgrade\` first"
  exit
fi
chart prepare "$IDENTITY" "$STORAGE" "$HAS_USERS" "$@"
