#!/usr/bin/env bash
# The hook after an installation, an upgrade or a rollback. It makes the members match the
# StatefulSet, one at a time. It keeps no state, so a later run continues wherever this one stops.
# shellcheck source=configs/chart/scripts/common.sh
source "$(dirname "$0")/common.sh"
# shellcheck source=configs/chart/scripts/kubernetes.sh
source "$chart/kubernetes.sh"
# shellcheck source=configs/chart/scripts/users.sh
source "$chart/users.sh"

min_ready_seconds=$3 finished_release=$4
mapfile -t replicas < <(seq 0 $(($1 - 1)))
revision=$(within "$wait_seconds" statefulset \
  'select(.status.observedGeneration == .metadata.generation) | .status.updateRevision')
outdated=".metadata.labels[\"controller-revision-hash\"] != \"$revision\""
running='.status.containerStatuses[0].state.running != null'
restarts='.status.containerStatuses[0].restartCount'
# A Raft pod that waits to be added has no server yet, whereas a new acceptor must run first.
runs_alone=false
[[ $PROTOCOL != raft ]] || runs_alone='.status.containerStatuses[0].started == true'

# Such a pod is typically left from a bad image. The quorum does not count on it.
replace_pods_that_are_down() {
  local n
  for n in "${replicas[@]}"; do
    within "$wait_seconds" set_serving "$n" true || give_up "$NAME-$n does not exist"
    pod_is "$n" "$outdated and (($running) | not)" || continue
    say "replacing $NAME-$n, which is outdated and does not run"
    replace_pod "$n" delete
  done
}

# If every server has started and none serves, their settings may be at fault, and no client can
# lose anything. An update that keeps a server from starting still stops at the first pod.
replace_pods_if_none_serves() {
  local n started='.status.containerStatuses[0].started == true'
  for n in "${replicas[@]}"; do pod_is "$n" "$started and (.status.containerStatuses[0].ready | not)" || return 0; done
  for n in "${replicas[@]}"; do
    pod_is "$n" "$outdated" || continue
    say "replacing $NAME-$n, which is outdated, because no pod is ready"
    replace_pod "$n" delete
    within "$wait_seconds" pod_is "$n" "$started" || give_up "$NAME-$n does not start, so no other pod was replaced"
  done
}

wait_for_quorum() {
  local end=$((SECONDS + wait_seconds))
  until replace_pods_that_are_down && within "$patience" read_members; do
    if ((SECONDS >= end)); then
      ! "${RESTORES:?}" || say "if the cluster still waits for its restore, run the upgrade again"
      give_up "the cluster has no quorum"
    fi
    replace_pods_if_none_serves
  done
}

# A running CASPaxos node keeps its users if the new ones are invalid, but would not start again.
check_users() {
  local name
  while read -r name _; do password "$name" >/dev/null || fail "a user has no password"; done <"$chart/users"
  [[ $PROTOCOL == raft ]] || { write_users && gryadkactl user root /tmp/users.json --keep-token; } ||
    fail "auth.users is invalid; correct it before a pod restarts"
}

add_members() {
  local n missing=()
  within "$wait_seconds" finish_change "${#replicas[@]}" || give_up "an earlier change of the members cannot be finished"
  for n in "${replicas[@]}"; do
    among "$n" "${members[@]}" && ! among "$n" "${joining[@]}" || missing+=("$n")
  done
  for n in "${missing[@]}"; do
    # A server that is no member may run on leftovers, which only a new start clears.
    among "$n" "${members[@]}" || ! pod_is "$n" "$outdated or $restarts > 0 or $runs_alone" || replace_pod "$n" delete
  done
  for n in "${missing[@]}"; do
    say "adding $NAME-$n to the members"
    within "$wait_seconds" pod_is "$n" "$running" || give_up "$NAME-$n does not start, so it was not added"
    if ! add_member "$n"; then
      # An acceptor with leftovers is rejected.
      [[ $PROTOCOL == raft ]] || replace_pod "$n" delete
      within "$wait_seconds" add_member "$n" || give_up "$NAME-$n was not added; run the upgrade again"
    fi
    are_healthy "$wait_seconds" "$n" || give_up "$NAME-$n has not caught up yet; run the upgrade again"
  done
}

# A member has no pod if the StatefulSet was scaled down without prepare.sh.
remove_stray_members() {
  local n
  for n in "${members[@]}"; do
    ((n >= ${#replicas[@]})) || continue
    say "removing $NAME-$n from the members, because it has no pod"
    within "$wait_seconds" remove_member "$n" || give_up "$NAME-$n was not removed"
  done
}

stays_healthy() {
  local before
  are_healthy "$wait_seconds" "$1" && before=$(pod "$1" "$restarts") && sleep "$min_ready_seconds" &&
    are_healthy "$wait_seconds" "$1" && pod_is "$1" "$restarts == $before"
}

update_pods() {
  local n others queue=()
  for n in "${replicas[@]}"; do
    within "$wait_seconds" pod_is "$n" true || give_up "$NAME-$n does not exist"
    [[ $(within "$wait_seconds" pod "$n" "$outdated") == true ]] || continue
    queue=("$n" "${queue[@]}")
  done
  # An unhealthy pod goes first: no other may go before it, and the update may be its cure.
  for n in "${queue[@]}"; do
    # shellcheck disable=SC2207 # They are numbers.
    are_healthy 1 "$n" 2>/dev/null || queue=("$n" $(without "$n" "${queue[@]}"))
  done
  for n in "${queue[@]}"; do
    mapfile -t others < <(without "$n" "${replicas[@]}")
    are_healthy "$wait_seconds" "${others[@]}" ||
      give_up "$NAME-$n is not replaced while another member is unhealthy"
    say "replacing $NAME-$n"
    replace_pod "$n" evict
    stays_healthy "$n" ||
      give_up "$NAME-$n does not stay healthy after its update, so no other pod was replaced; see \`helm rollback\`"
  done
}

raise_feature_level() {
  local all releases
  all=$(endpoints "${replicas[@]}")
  releases=$(ctl status --endpoints "$all" -w json | jq -r 'map(.release) | unique | join(" and ")')
  if [[ $releases == "$finished_release" ]]; then
    ctl upgrade finish --endpoints "$all"
  else
    say "the feature level stays: finishUpgrade is $finished_release, and the members run $releases"
  fi
}

[[ ! -d $passwords ]] || check_users
wait_for_quorum
[[ $PROTOCOL == caspaxos || ! -d $passwords ]] ||
  within "$wait_seconds" apply_users || fail "the users were not updated"
remove_stray_members
add_members
update_pods
are_healthy "$wait_seconds" "${replicas[@]}" || give_up "not all members are healthy"
[[ -z $finished_release ]] || raise_feature_level
say "all ${#replicas[@]} members are healthy"
