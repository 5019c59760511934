#!/bin/sh
# Moves /tmp/backup to or from $PLACE. It runs in rclone's image, which has no bash.
#
#   transfer.sh upload KEEP             also deletes all but this cluster's newest KEEP backups
#   transfer.sh download FILE|latest    does nothing unless /tmp/wanted exists
#
# A file's name includes its cluster's ID. So a cluster that has started again empty neither deletes
# the backups of its predecessor, nor hides them behind its own. A backup without keys has a file
# NAME.empty beside it, and never displaces its cluster's last backup with keys.
set -eu

# list CLUSTER SUFFIX: prints the names of $OWNER's files, oldest first. CLUSTER may be a pattern.
list() {
  rclone lsf --files-only --max-depth 1 --include "$OWNER.????????T??????Z.$1.$2" "$PLACE" >/tmp/list &&
    sort /tmp/list
}

last_with_keys() {
  empty=$(list "$cluster" empty) && all=$(list "$cluster" backup) || return
  echo "$all" | grep -vxF "$(echo "${empty:-none}" | sed 's/empty$/backup/')" | tail -n 1
}

delete() {
  rclone deletefile "$PLACE/$1" || return
  case $(list "$cluster" empty) in *"${1%backup}empty"*) rclone deletefile "$PLACE/${1%backup}empty" ;; esac
}

# prune KEEP [NAME]: deletes this cluster's backups other than NAME, the newest KEEP, and the last with keys.
prune() {
  spared=$(last_with_keys) || return
  for old in $(list "$cluster" backup | grep -vxF "${2:-none}" | sort -r | tail -n "+$(($1 + 1))"); do
    [ "$old" = "$spared" ] || delete "$old" || return
  done
}

free_kib() { df -Pk "$PLACE" | awk 'END { print $4 }'; }

# Deletes the oldest backups on a volume that is too full, if that helps. The newest always stays.
make_room() {
  needed=$(($(wc -c </tmp/backup) / 1000 + 64))
  [ "$(free_kib)" -lt "$needed" ] || return 0
  spared=$(last_with_keys)
  older=$(list "$cluster" backup | sed '$d' | awk -v spared="$spared" '$0 != spared')
  possible=$(free_kib)
  for old in $older; do possible=$((possible + $(du -k "$PLACE/$old" | cut -f1))); done
  [ "$possible" -ge "$needed" ] || { echo "error: $PLACE has no room for two backups; enlarge it" && return 1; }
  for old in $older; do
    [ "$(free_kib)" -lt "$needed" ] || break
    echo "warning: deleting $old, because $PLACE has no room for backup.keep backups"
    delete "$old"
  done
}

upload() {
  name=$OWNER.$(date -u +%Y%m%dT%H%M%SZ).$cluster
  for old in $(list '*' 'unverified*'); do rclone deletefile "$PLACE/$old" || true; done
  prune "$1" || true
  [ ! -d "$PLACE" ] || make_room
  # A file gets the name of a backup only after it has been read back.
  rclone copyto /tmp/backup "$PLACE/$name.unverified"
  rclone cat "$PLACE/$name.unverified" | cmp - /tmp/backup
  [ ! -e /tmp/empty ] || rclone copyto /tmp/empty "$PLACE/$name.empty"
  rclone moveto "$PLACE/$name.unverified" "$PLACE/$name.backup"
  # rclone does not sync a local file.
  [ ! -d "$PLACE" ] || sync "$PLACE/$name.backup" "$PLACE"
  echo "saved $name.backup"
  prune $(($1 - 1)) "$name.backup"
}

# The file that holds the ID of the cluster into which a backup was restored.
record() { echo "$PLACE/restored.$OWNER.${1##*/}.$BUMP"; }

restored_into() { rclone cat "$(record "$1")" 2>/dev/null || true; }

note_restore() {
  [ -n "$(restored_into "$1")" ] || rclone copyto --retries 1 /tmp/cluster-id "$(record "$1")" ||
    echo "warning: cannot record this restore in $PLACE; unset restore.from afterwards"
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
  earlier=$(restored_into "$name")
  if [ "${earlier:-$cluster}" != "$cluster" ]; then
    echo "$name was restored before, into cluster $earlier, whose later writes it lacks. Name a newer"
    echo "backup in restore.from, or change restore.bumpIndex, say to 1, to restore this one again."
    return 1
  fi
  echo "downloading $name from $PLACE"
  rclone copyto "$PLACE/$name" /tmp/backup && [ -f /tmp/backup ] && note_restore "$name"
}

cluster=$(cat /tmp/cluster-id 2>/dev/null) || true
if [ "$1" = upload ]; then
  upload "$2"
elif [ -e /tmp/wanted ]; then
  # Helm shows no output of an init container, so backup.sh reports a failure.
  download "$2" >/tmp/download.log 2>&1 || rm -rf /tmp/backup
fi
