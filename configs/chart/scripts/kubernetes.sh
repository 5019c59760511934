# shellcheck shell=bash disable=SC2034 # The hooks read its variables.
# The hooks' calls to the Kubernetes API. A hook's second argument is how long it waits for a step.

wait_seconds=$2
# Enough for a pod that is just restarting.
patience=$((wait_seconds < 30 ? wait_seconds : 30))
pods=api/v1/namespaces/$NAMESPACE/pods

# kube METHOD PATH [BODY]: prints the response, as an error if it is one.
kube() {
  local account=/var/run/secrets/kubernetes.io/serviceaccount type=json server=$KUBERNETES_SERVICE_HOST response
  [[ $1 != PATCH ]] || type=merge-patch+json
  [[ $server != *:* ]] || server="[$server]"
  response=$(curl --silent --show-error --fail-with-body --noproxy '*' --max-time 20 \
    --cacert "$account/ca.crt" --header @<(echo "Authorization: Bearer $(<"$account/token")") \
    --header "Content-Type: application/$type" --request "$1" ${3:+--data "$3"} \
    "https://$server:$KUBERNETES_SERVICE_PORT/$2") ||
    { jq -r '"\(.reason): \(.message)"' <<<"$response" >&2 && return 1; }
  echo "$response"
}

# pod N FILTER: prints a field of a pod.
pod() { kube GET "$pods/$NAME-$1" | jq -r "$2"; }

# pod_is N CONDITION: whether a pod exists, is not being deleted, and meets a condition.
pod_is() { [[ $(pod "$1" ".metadata.deletionTimestamp == null and ($2)") == true ]]; }

# describe_pod N: why a pod may not be healthy.
describe_pod() {
  pod "$1" '"\(.metadata.name) is \(.status.phase)" + ([.status.containerStatuses[0].state.waiting,
    .status.conditions[]? | select(.reason) | "; \(.reason) \(.message // "")"] | add // "")' >&2 || true
}

# set_serving N true|false: adds a pod to the clients' Service, or takes it out.
set_serving() {
  kube PATCH "$pods/$NAME-$1" "{\"metadata\": {\"labels\": {\"gryadka-serving\": \"$2\"}}}" >/dev/null
}

statefulset() { kube GET "apis/apps/v1/namespaces/$NAMESPACE/statefulsets/$NAME" | jq -er "$1"; }

give_up() {
  local n
  for n in $(seq 0 $((REPLICAS - 1))); do describe_pod "$n"; done
  fail "$*"
}

# replace_pod N delete|evict: returns once the pod's successor exists. Only an eviction respects
# the disruption budget, which keeps it from coinciding with the drain of a node.
replace_pod() {
  local uid options
  uid=$(within "$wait_seconds" pod "$1" .metadata.uid)
  options="{\"preconditions\": {\"uid\": \"$uid\"}}"
  if [[ $2 == delete ]]; then
    kube DELETE "$pods/$NAME-$1" "$options" >/dev/null || true
  else
    within "$wait_seconds" evict_pod "$1" "$uid" "$options" || give_up "$NAME-$1 may not be evicted"
  fi
  within "$wait_seconds" pod_is "$1" ".metadata.uid != \"$uid\"" || give_up "$NAME-$1 was not replaced"
}

evict_pod() {
  pod_is "$1" ".metadata.uid != \"$2\"" || kube POST "$pods/$NAME-$1/eviction" \
    "{\"apiVersion\": \"policy/v1\", \"kind\": \"Eviction\", \"metadata\": {\"name\": \"$NAME-$1\"},
      \"deleteOptions\": $3}" >/dev/null
}
