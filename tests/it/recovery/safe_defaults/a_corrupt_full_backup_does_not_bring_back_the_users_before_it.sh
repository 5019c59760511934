# shellcheck shell=bash
follow() { gryadkactl backup --follow archive "$@" 2>>follower.log & follower=$!; }
has() { (($(compgen -G "archive/*.$1" | wc -l) >= $2)); }
spoil() { : >"$(printf '%s\n' archive/*.backup | tail -1)"; }
member; etcdctl user add ann:x; follow; soon has increment 1; end $follower
follow --full-every 1s; soon has backup 2; end $follower
follow; etcdctl put k 1; soon has changes 1; end $follower
cp -a archive unchanged
etcdctl user delete ann; follow --full-every 1s; etcdctl put k 2
soon compgen -G 'archive/0001_000000000003_*.backup'; end $follower
follow; etcdctl put k 3; soon compgen -G 'archive/*_000000000004_*.changes'; end $follower

member; spoil; gryadkactl restore archive 2>out; grep 'using the full backup before it' out
[[ $(etcdctl user list) == '' ]]
rm -r archive; mv unchanged archive; member; spoil
gryadkactl restore archive; [[ $(etcdctl user list) == ann ]]
