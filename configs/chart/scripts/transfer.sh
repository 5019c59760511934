#!/bin/sh
# Moves /tmp/backup to or from $PLACE. It runs in rclone's image, which has no bash.
#
#   transfer.sh upload KEEP             also deletes all but the newest KEEP backups of $OWNER
#   transfer.sh download FILE|latest    does nothing unless /tmp/wanted exists
set -eu

# list SUFFIX: prints the names of $OWNER's files, oldest first.
list() {
  rclone lsf --files-only --max-depth 1 --include "$OWNER.????????T??????Z.$1" "$PLACE" >/tmp/list &&
    sort /tmp/list
}

download() {
  name=$1
  if [ "$name" = latest ]; then
    backups=$(list backup) || return
    name=$(echo "$backups" | tail -n 1)
    [ -n "$name" ] || { echo "$PLACE has no backup of $OWNER" && return 1; }
  fi
  echo "downloading $name from $PLACE"
  rclone copyto "$PLACE/$name" /tmp/backup && [ -f /tmp/backup ]
}

if [ "$1" = upload ]; then
  name=$OWNER.$(date -u +%Y%m%dT%H%M%SZ)
  # A file gets the name of a backup only after it has been read back.
  rclone copyto /tmp/backup "$PLACE/$name.unverified"
  rclone cat "$PLACE/$name.unverified" | cmp - /tmp/backup
  rclone moveto "$PLACE/$name.unverified" "$PLACE/$name.backup"
  # rclone does not sync a local file.
  [ "$PLACE" != /backups ] || sync "$PLACE/$name.backup" "$PLACE"
  echo "saved $name.backup"
  backups=$(list backup)
  unverified=$(list unverified)
  for old in $(echo "$backups" | grep -vxF "$name.backup" | sort -r | tail -n "+$2") $unverified; do
    rclone deletefile "$PLACE/$old"
  done
elif [ -e /tmp/wanted ]; then
  # Helm shows no output of an init container, so backup.sh reports a failure.
  download "$2" >/tmp/download.log 2>&1 || rm -rf /tmp/backup
fi
