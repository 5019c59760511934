# shellcheck shell=bash
# shellcheck disable=SC2086 # Some variables hold several arguments.
gryadka-etcd --enable-v2 2>server.log &
gryadkactl status --wait 100s
gryadkactl v3 put k old; gryadkactl v3 put k new; gryadkactl backup saved
[[ $(gryadkactl history k) == *old*new ]]
[[ $(gryadkactl revert k --to 2) == *'change 1'* ]]
for words in 'restore saved --merge replace' abort-restore 'revert k --to 2 --yes' \
    'v3 del k --prefix --yes' 'del k --recursive --yes' 'v3 compact current' \
    'upgrade finish' 'import 127.0.0.1:1' 'import-etcd 127.0.0.1:1'; do
  fails 'no nodes' gryadkactl $words
done
[[ $(gryadkactl -w json --password -x --user ann v3 get k) == '{'* ]]
[[ $(gryadkactl --write-out=json v3 get k) == '{'* ]]
fails 'v3 ls PREFIX' gryadkactl v3 get k --prefix
gryadkactl v3 put -- --prefix v; gryadkactl v3 get -- --prefix
ETCDCTL_DISCOVERY_SRV=other.invalid fails 'not supported' gryadkactl v3 put k lost
export ETCDCTL_ENDPOINTS=127.0.0.1:2379
fails 'may name the source' gryadkactl import-etcd 127.0.0.1:1
gryadkactl revert k --to 2 --yes

# Variables that are meant for another cluster change no command that names its nodes.
unset GRYADKA_TIMEOUT
export ETCDCTL_CACERT=none ETCDCTL_CERT=none ETCDCTL_KEY=none ETCDCTL_COMMAND_TIMEOUT=x
export ETCDCTL_USER
for ETCDCTL_ENDPOINTS in '' 127.0.0.1:1 unix://x; do for ETCDCTL_USER in ann ann:x; do
  [[ $(gryadkactl v3 get --endpoints 127.0.0.1:2379 k --timeout 100s 2>&1) == old ]]
  gryadkactl put --endpoints 127.0.0.1:2379 k v --timeout 100s
  GRYADKA_ENDPOINTS=127.0.0.1:2379 gryadkactl get k --timeout 100s
done; done
gryadkactl backup --verify saved
fails 'ETCDCTL_CACERT was not used' gryadkactl status --endpoints 127.0.0.1:1
