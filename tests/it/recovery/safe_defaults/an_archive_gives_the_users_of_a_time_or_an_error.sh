# shellcheck shell=bash
# shellcheck disable=SC2086 # Some variables hold several arguments.
# shellcheck disable=SC2154 # The test defines some variables before it runs this script.
follow() { GRYADKA_TOKEN=$ETCDCTL_USER gryadkactl backup --follow archive 2>>follower.log & follower=$!; }
files() { compgen -G "archive/*.$1" | wc -l; }
has_more() { (($(files $1) > $2)); }
change() { local count; count=$(files increment); "$@"; soon has_more increment "$count"; }
# Prints a time for which the archive has a later file.
calm() { local time count; time=$(now) count=$(files idle); soon has_more idle $((count + 1)); echo "$time"; }
fresh "$program" --bcrypt-cost=4; soon etcdctl put k open
change follow; change etcdctl user add root:tulip; change etcdctl user grant-role root root
open=$(calm); end "$follower"
etcdctl auth enable; export ETCDCTL_USER=root:tulip
change follow; change etcdctl user add ann:x; etcdctl put k closed
with_ann=$(calm); count=$(files increment); calm; [[ $(files increment) == "$count" ]]

etcdctl user add bob:x; quick=$(now); etcdctl user delete bob; change etcdctl user add eve:x
calm; end "$follower"
etcdctl user delete ann; down=$(now); etcdctl put k down; etcdctl put k last
etcdctl user delete eve
change follow; calm; end "$follower"
[[ $(files backup) == 1 ]]
report=$(gryadkactl backup --verify archive); [[ $report == *'unknown users from'* ]]

users() { [[ $(etcdctl user list --user root:tulip | xargs) == "$1" ]]; }
unset ETCDCTL_USER; member
for at in $down 4; do fails 'which users' gryadkactl restore archive --at "$at"; done
fails --allow-open gryadkactl restore archive --at 4 --merge keep
gryadkactl restore archive --at 4 --merge keep --allow-open; users ''
member; if gryadkactl restore archive --at "$quick"; then users 'ann bob root'; fi
member; gryadkactl restore archive --at "$open"; users root; etcdctl get k
member; gryadkactl restore archive --at "$with_ann"; users 'ann root'
member; gryadkactl restore archive; users root
fails 'user name is empty' etcdctl get k
