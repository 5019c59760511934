#!/usr/bin/env bash
# The hook before an upgrade or a rollback. It rejects a change that the cluster cannot make, and
# removes the members whose pods are about to be deleted. It has the previous revision's settings.
# shellcheck source=configs/chart/scripts/common.sh
source "$(dirname "$0")/common.sh"
# shellcheck source=configs/chart/scripts/kubernetes.sh
source "$chart/kubernetes.sh"

replicas=$1 identity=$3 image=$4 storage=$5
job=apis/batch/v1/namespaces/$NAMESPACE/jobs/$NAME-apply

job_is_gone() {
  [[ $(kube DELETE "$job" '{"propagationPolicy": "Foreground"}' 2>&1) == *NotFound:* ]]
}

# A Raft member fails the requests that it has when it is removed. So its clients are first made to
# move: a server that stops closes their connections between two requests.
move_clients() {
  replace_pod "$1" delete
  set_serving "$1" false
}

# A member that is down goes first, so that the others keep a quorum at every step.
remove_next() {
  local n next=${leaving[0]} are_up=true count=$((${#staying[@]} + ${#leaving[@]}))
  for n in "${leaving[@]}"; do
    are_healthy 1 "$n" 2>/dev/null || { next=$n are_up=false && break; }
  done
  are_healthy 1 "${staying[@]}" || return
  if [[ $PROTOCOL == raft ]] && "$are_up" && ((count >= 3)); then
    # One of two members cannot stop, so the last one's clients move while there are three.
    if ((count == 3 && ${#leaving[@]} == 2)); then
      move_clients "${leaving[1]}" && are_healthy "$wait_seconds" "${leaving[1]}" || return
    fi
    move_clients "$next" || return
  fi
  remove_member "$next" || return
  echo "removed $NAME-$next from the members"
  mapfile -t leaving < <(without "$next" "${leaving[@]}")
}

# Prints the status of a request without a login, once a ready pod has responded.
anonymous_status() {
  local status
  status=$(request '' --output /dev/null --write-out '%{http_code}' "$service/v2/members") || true
  [[ $status == @(200|401) ]] && echo "$status"
}

# Without the Secret, CASPaxos would serve the existing data to everybody.
check_that_no_login_is_required() {
  local status seconds=0
  ! "${HAS_USERS:?}" || seconds=$patience
  status=$(within "$seconds" anonymous_status 2>/dev/null) || true
  [[ $status != 401 ]] || fail "the cluster has users, so auth.existingSecret must stay set"
  # Users that never took effect may be rolled back.
  [[ $status == 200 ]] || ! "$HAS_USERS" ||
    fail "the cluster may have users and no pod is ready to tell, so auth.existingSecret must stay set"
}

[[ $identity == "${IDENTITY:?}" ]] ||
  fail "this cluster runs $IDENTITY. For $identity, restore a backup into a new installation"
# Kubernetes would reject that too, but only after members have been removed.
[[ $storage == "${STORAGE:?}" ]] || ! statefulset .kind &>/dev/null ||
  fail "persistence cannot be changed; to enlarge the volumes, patch their claims"
[[ -d $passwords ]] || check_that_no_login_is_required
[[ ! -d $passwords ]] || password root >/dev/null || fail "root has no password"
# A hook goes on after Helm has stopped waiting for it.
within "$wait_seconds" job_is_gone || fail "the job $NAME-apply of an earlier upgrade does not end"

current=$(within "$patience" statefulset .spec.replicas) || current=$REPLICAS
if [[ $PROTOCOL == caspaxos ]] && ((replicas > current)) && pod_is 0 ".spec.containers[0].image != \"$image\""; then
  fail "acceptors must not be added between releases; change the image first, and then replicas"
fi
((replicas < current)) || exit 0

within "$patience" read_members ||
  fail "the cluster has no quorum, so no member can be removed; keep replicas at $current until it has one"
staying=() leaving=()
for n in "${members[@]}"; do
  if ((n < replicas)); then staying+=("$n"); else leaving=("$n" "${leaving[@]}"); fi
done
((${#staying[@]})) || fail "$replicas replicas would leave no member: the members' pods are ${members[*]}"
((${#leaving[@]} == 0)) || are_healthy "$patience" "${staying[@]}" ||
  fail "with $replicas replicas the cluster could lose its quorum, because a member that would remain is not healthy"

# The Service takes a moment to stop sending connections to them.
for n in "${leaving[@]}"; do set_serving "$n" false 2>/dev/null || true; done
sleep 3
[[ $PROTOCOL == caspaxos ]] || within "$patience" authorization >/dev/null || root_key=root-previous
within "$wait_seconds" finish_change "$replicas" || fail "an earlier change of the members cannot be finished"
while ((${#leaving[@]})); do
  within "$wait_seconds" remove_next || fail "no further member can be removed; run the upgrade again"
done
