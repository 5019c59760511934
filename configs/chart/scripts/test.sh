#!/usr/bin/env bash
# `helm test`: writes a key through the Service, and reads it through every member.
#
#   test.sh [POD]    POD is the one that it runs in, and is to be deleted with the release
# shellcheck source=configs/chart/scripts/common.sh
source "$(dirname "$0")/common.sh"

# Helm uninstalls no hook, and a deletion policy would remove the pod before `--logs` has read it.
set_owner() {
  local patch
  patch=$(bash "$files/kubernetes.sh" GET "apis/apps/v1/namespaces/$NAMESPACE/statefulsets/$NAME" |
    jq '{metadata: {ownerReferences: [{apiVersion, kind} + (.metadata | {name, uid})]}}') &&
    bash "$files/kubernetes.sh" PATCH "api/v1/namespaces/$NAMESPACE/pods/$1" "$patch" >/dev/null
}

(($# == 0)) || set_owner "$1" || echo "warning: \`helm uninstall\` will leave the pod $1"
chart test
