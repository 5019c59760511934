#!/usr/bin/env bash
# The liveness probe of the archive's pod. It fails only if a restart could help.
#
#   archive-probe.sh DIRECTORY
# shellcheck source=configs/chart/scripts/common.sh
source "$(dirname "$0")/common.sh"

problem="does not respond"
if metrics=$(curl --silent --fail --noproxy '*' --max-time 5 http://127.0.0.1:2381/metrics); then
  gauge=lag
  # An archive that gets only full backups is behind only if the next one is overdue.
  if grep -qx 'gryadka_archive_only_full_backups 1' <<<"$metrics"; then gauge=full_backup_delay; fi
  seconds=$(sed -n "s/^gryadka_archive_${gauge}_seconds \([0-9]*\).*/\1/p" <<<"$metrics")
  ((${seconds:-0} > 300)) || exit 0
  # A large backup or backlog takes long, and a restart would only delay it.
  [[ -z $(find "$1" -type f -mmin -5 -print -quit) ]] || exit 0
  problem="is $seconds s behind and writes nothing"
fi
timeout 15 bash "$files/ctl.sh" status &>/dev/null || exit 0
fail "the archive $problem, although the cluster is healthy"
