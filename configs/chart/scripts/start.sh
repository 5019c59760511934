#!/usr/bin/env bash
# Starts a member's server, whose command is the arguments.
# shellcheck source=configs/chart/scripts/common.sh
source "$(dirname "$0")/common.sh"

PATH+=:$(dirname "$(command -v "$1")")
if has_chart_command; then
  chart start "${POD##*-}" -- "$@"
elif [[ $PROTOCOL == raft ]]; then
  # The container of an earlier release restarts in a pod that has run before.
  exec "$@" --initial-cluster="$POD=$SCHEME://$POD.$NAME.$NAMESPACE.svc:2380" --initial-cluster-state=existing
else
  exec "$@" "/tmp/p${POD##*-}.$NAME.json"
fi
