#!/usr/bin/env bash
# The steps of a backup and a restore that call the cluster. transfer.sh moves the file.
#
#   backup.sh save             saves and verifies /tmp/backup
#   backup.sh check SECONDS    creates /tmp/wanted if the cluster waits for a restore
#   backup.sh restore BUMP     restores /tmp/backup, if it is wanted
# shellcheck source=configs/chart/scripts/common.sh
source "$(dirname "$0")/common.sh"

mapfile -t replicas < <(seq 0 $((REPLICAS - 1)))
all=$(endpoints "${replicas[@]}")

# A cluster that waits for a restore is not ready, so the Service does not lead to it.
read_restore_status() {
  local n
  for n in "${replicas[@]}"; do
    service=$(endpoints "$n")
    status=$(request "$(authorization)" "$service/v2/admin/restore") && return
    say "$NAME-$n: $status"
  done
  return 1
}

case $1 in
  save)
    ctl backup --endpoints "$all" /tmp/backup
    within 30 read_members
    echo "$cluster_id" >/tmp/cluster-id
    ;;
  check)
    # If the cluster does not respond, its pods may need the next hook, which must then still run.
    if within "$2" read_restore_status; then echo "$status" >/tmp/status; fi
    [[ $(jq '.awaited or .unfinished != null' /tmp/status) != true ]] || touch /tmp/wanted
    ;;
  restore)
    if [[ -e /tmp/wanted ]]; then
      cat /tmp/download.log
      [[ -e /tmp/backup ]] || fail "the backup was not downloaded; check restore.from and the values in backup"
      ctl restore --endpoints "$all" --bump-index "$2" /tmp/backup
    elif [[ ! -e /tmp/status ]]; then
      say "the cluster has not responded, so nothing was restored"
    elif [[ $(jq .mark /tmp/status) == 0 ]]; then
      fail "the cluster already has data, so the backup was not restored; unset restore.from, or" \
        "uninstall the release, delete its volume claims and install it again"
    else
      say "the cluster does not wait for a restore, so restore.from has no effect"
    fi
    ;;
esac
