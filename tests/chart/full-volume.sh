#!/usr/bin/env bash
# Uploads backups to a volume that is too small. It needs root and rclone; `bin/campaign helm` runs it.
set -euo pipefail
[[ ${1:-} == --isolated ]] || exec unshare --mount "$0" --isolated

script=$(<"$(dirname "$0")/../../configs/chart/scripts/transfer.sh")
mount -t tmpfs tmpfs /tmp
export RCLONE_CONFIG=/dev/null OWNER=shop.main PLACE=/tmp/volume
mkdir "$PLACE" && mount -t tmpfs -o size=1m tmpfs "$PLACE"
echo 1234 >/tmp/cluster-id

# upload KIB EXPECTED: the outcome, and the sizes of the files that are left, oldest first.
upload() {
  local outcome=saved found
  head -c "$1k" /dev/urandom >/tmp/backup
  sh -c "$script" transfer.sh upload 9 &>/tmp/log || outcome=failed
  found="$outcome $(du -k "$PLACE"/* | cut -f1 | xargs)"
  [[ $found == "$2" ]] || { echo "expected \"$2\", found \"$found\": $(</tmp/log)" && exit 1; }
  sleep 1
}

head -c 900k /dev/zero >"$PLACE/$OWNER.20200101T000000Z.1234.unverified.x.partial"
upload 200 "saved 200"
upload 300 "saved 200 300"
upload 400 "saved 200 300 400"
upload 700 "failed 200 300 400"
upload 240 "saved 300 400 240"
upload 600 "saved 240 600"
echo "PASS a full volume loses only older backups, and only if that makes room"
