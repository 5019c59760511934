# shellcheck shell=bash
follow() { gryadkactl backup --follow archive "$@" 2>>follower.log & follower=$!; }
has() { (($(compgen -G "archive/*.$1" | wc -l) >= $2)); }
spoil() { : >"$(printf '%s\n' archive/*.backup | tail -1)"; }
member; etcdctl user add ann:x; follow; soon has backup 1; end $follower
follow --full-every 1s; soon has backup 2; end $follower
follow; etcdctl put k 1; soon has changes 1; end $follower
cp -a archive unchanged; count=$(printf '%s\n' archive/*.backup | wc -l)
etcdctl user delete ann; follow; soon has backup $((count + 1)); end $follower

member; spoil; fails 'which users' gryadkactl restore archive
rm -r archive; mv unchanged archive; spoil
gryadkactl restore archive; [[ $(etcdctl user list) == ann ]]
