#!/usr/bin/env bash
# Calls the Kubernetes API for a hook, and prints the response.
#
#   kubernetes.sh METHOD PATH [BODY]
set -euo pipefail

account=/var/run/secrets/kubernetes.io/serviceaccount
type=json
[[ $1 != PATCH ]] || type=merge-patch+json
server=$KUBERNETES_SERVICE_HOST
[[ $server != *:* ]] || server="[$server]"
# The token stays out of the process list.
curl --silent --show-error --fail-with-body --noproxy '*' --max-time 20 \
  --cacert "$account/ca.crt" --header @<(echo "Authorization: Bearer $(<"$account/token")") \
  --header "Content-Type: application/$type" --request "$1" ${3:+--data "$3"} \
  "https://$server:$KUBERNETES_SERVICE_PORT/$2"
