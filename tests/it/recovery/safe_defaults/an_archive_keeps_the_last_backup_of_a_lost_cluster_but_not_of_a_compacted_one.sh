# shellcheck shell=bash
# shellcheck disable=SC2154 # The test defines some variables before it runs this script.
follow() { gryadkactl backup --follow archive --keep 1s 2>>follower.log & follower=$!; }
has() { compgen -G "archive/$1"; }
lacks() { ! has "$1"; }
expire() { soon has "$1_*.backup"; soon lacks "$(basename "$(has "$1_*.backup" | sort | tail -1)")"; }
fresh "$program"; soon etcdctl put k first
follow; soon has '0001_*.backup'; end $follower
etcdctl put k second; etcdctl put k second; etcdctl put k evergreen; etcdctl compact 5
follow; soon lacks '0001_*'; soon has '0002_*.backup'; end $follower

fresh "$program"; soon etcdctl get k
follow; expire 0003
for n in {1..9}; do etcdctl put other "$n"; done
soon has '0003_000000000010_*.backup'; expire 0003; expire 0003; end $follower
[[ $(has '0002_*.backup' | wc -l) == 1 ]]
member; gryadkactl restore archive/0002_*.backup
[[ $(gryadkactl v3 get k) == evergreen ]]
