#!/bin/sh
# Moves /tmp/backup to or from $PLACE. It runs in rclone's image, which has no bash.
#
#   transfer.sh upload KEEP             also deletes all but this cluster's newest KEEP backups
#   transfer.sh download FILE|latest    does nothing unless /tmp/wanted exists
#
# A file's name includes its cluster's ID. So a cluster that has started again empty neither deletes
# the backups of its predecessor, nor hides them behind its own.
set -eu

# list CLUSTER SUFFIX: prints the names of $OWNER's files, oldest first. CLUSTER may be a pattern.
list() {
  rclone lsf --files-only --max-depth 1 --include "$OWNER.????????T??????Z.$1.$2" "$PLACE" >/tmp/list &&
    sort /tmp/list
}

upload() {
  cluster=$(cat /tmp/cluster-id)
  name=$OWNER.$(date -u +%Y%m%dT%H%M%SZ).$cluster
  # A file gets the name of a backup only after it has been read back.
  rclone copyto /tmp/backup "$PLACE/$name.unverified"
  rclone cat "$PLACE/$name.unverified" | cmp - /tmp/backup
  rclone moveto "$PLACE/$name.unverified" "$PLACE/$name.backup"
  # rclone does not sync a local file.
  [ "$PLACE" != /backups ] || sync "$PLACE/$name.backup" "$PLACE"
  echo "saved $name.backup"
  backups=$(list "$cluster" backup)
  unverified=$(list "$cluster" unverified)
  for old in $(echo "$backups" | grep -vxF "$name.backup" | sort -r | tail -n "+$1") $unverified; do
    rclone deletefile "$PLACE/$old"
  done
}

download() {
  name=$1
  if [ "$name" = latest ]; then
    backups=$(list '*' backup) || return
    [ -n "$backups" ] || { echo "$PLACE has no backup of $OWNER" && return 1; }
    name=$(echo "$backups" | awk -F . '{ newest[$(NF - 1)] = $0 } END { for (id in newest) print newest[id] }' | sort)
    [ "$(echo "$name" | wc -l)" -eq 1 ] ||
      { printf 'several clusters have left backups; name one. The newest of each is:\n%s\n' "$name" && return 1; }
  fi
  echo "downloading $name from $PLACE"
  rclone copyto "$PLACE/$name" /tmp/backup && [ -f /tmp/backup ]
}

if [ "$1" = upload ]; then
  upload "$2"
elif [ -e /tmp/wanted ]; then
  # Helm shows no output of an init container, so backup.sh reports a failure.
  download "$2" >/tmp/download.log 2>&1 || rm -rf /tmp/backup
fi
