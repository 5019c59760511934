#!/usr/bin/env bash
# Tests when the probe of the archive's pod asks for a restart. check.sh runs it.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
cp "$(dirname "${BASH_SOURCE[0]}")"/../../configs/chart/scripts/{archive-probe,common}.sh "$work"
cd "$work" && mkdir archive && touch settings.sh
install /dev/stdin curl <<'END'
#!/bin/sh
case $LAG in
  silent) exit 1 ;;
  full:*) printf 'gryadka_archive_%s\n' 'lag_seconds 9000' "full_backup_delay_seconds ${LAG#*:}" 'only_full_backups 1' ;;
  *) printf 'gryadka_archive_lag_seconds %s\nother 999\n' "$LAG" ;;
esac
END

# The reported lag, the minutes since the last write, whether the cluster serves, and the verdict.
# `full:N` is an archive of CASPaxos whose next full backup is N seconds overdue.
while read -r lag minutes serves expected; do
  touch -d "$minutes minutes ago" archive/file && echo "$serves" >ctl.sh
  verdict=stays
  LAG=$lag PATH=$work:$PATH bash archive-probe.sh archive >/dev/null || verdict=restarts
  [[ $verdict == "$expected" ]] || { echo "the archive's pod $verdict in the case $lag $minutes $serves" >&2 && exit 1; }
done <<'END'
0.512 60 true stays
900.5 60 true restarts
900 60 true restarts
900.5 0 true stays
900.5 60 false stays
full:0 60 true stays
full:900 60 true restarts
silent 0 true restarts
silent 60 false stays
END
