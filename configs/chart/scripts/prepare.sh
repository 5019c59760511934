#!/usr/bin/env bash
# The hook before an upgrade or a rollback. It rejects a change that the cluster cannot make, and
# removes the members whose pods are about to be deleted. It has the previous revision's settings.
# shellcheck source=configs/chart/scripts/common.sh
source "$(dirname "$0")/common.sh"
# shellcheck source=configs/chart/scripts/kubernetes.sh
source "$chart/kubernetes.sh"

replicas=$1 wait_seconds=$2 identity=$3 image=$4
# Enough for a pod that is just restarting.
patience=$((wait_seconds < 30 ? wait_seconds : 30))
job=apis/batch/v1/namespaces/$NAMESPACE/jobs/$NAME-apply

job_is_gone() {
  [[ $(kube DELETE "$job" '{"propagationPolicy": "Foreground"}' 2>&1) == *NotFound:* ]]
}

[[ $identity == "${IDENTITY:?}" ]] ||
  fail "this cluster runs $IDENTITY. For $identity, restore a backup into a new installation"
! "${HAS_USERS:?}" || [[ -d $passwords ]] || [[ $PROTOCOL == caspaxos ]] ||
  fail "the cluster has users, so auth.existingSecret must stay set"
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

# Those that are down go first, so that the others keep a quorum at every step.
down=() up=()
for n in "${leaving[@]}"; do
  if are_healthy 0 "$n" 2>/dev/null; then up+=("$n"); else down+=("$n"); fi
  set_serving "$n" false 2>/dev/null || true
done
# The Service takes a moment to stop sending connections to them.
((${#up[@]} == 0)) || sleep 3
[[ $PROTOCOL == caspaxos ]] || ! "$HAS_USERS" || within "$patience" authorization >/dev/null || root_key=root-previous
within "$wait_seconds" finish_change "$replicas" || fail "an earlier change of the members cannot be finished"
for n in "${down[@]}" "${up[@]}"; do
  say "removing $NAME-$n from the members"
  are_healthy "$wait_seconds" "${staying[@]}" || fail "a member that would remain is no longer healthy"
  within "$wait_seconds" remove_member "$n" || fail "$NAME-$n was not removed; run the upgrade again"
done
