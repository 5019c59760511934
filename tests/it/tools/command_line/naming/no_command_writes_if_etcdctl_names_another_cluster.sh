# shellcheck shell=bash
# shellcheck disable=SC2086 # Some variables hold several arguments.
# shellcheck disable=SC2154 # The test defines some variables before it runs this script.
gryadkactl v3 put k old; gryadkactl v3 put k new; gryadkactl put d/k 1; gryadkactl backup saved
cp saved before
export ETCDCTL_ENDPOINTS=$staging
for words in 'revert k --to 2 --yes' 'v3 del k --prefix --yes' 'del d --recursive --yes' \
    'v3 compact current' 'restore saved --merge replace' abort-restore 'upgrade finish' \
    'import 127.0.0.1:1' "import-etcd $staging --merge keep" 'put d/k 2' 'cas d/k 1 2' \
    'incr d/k' 'del d/k' 'v3 put k lost' 'v3 del k' 'lock l' 'v3 lock l' 'elect e v' \
    'v3 elect e v' 'clients --disconnect-user ann' 'backup saved' 'backup --follow archive' \
    'export-etcd saved'; do
  rejects "GRYADKA_ENDPOINTS names cluster $id, but ETCDCTL_ENDPOINTS names cluster $staging_id" \
    $words --dial-timeout 100s
done
grep -e --endpoints out
# A cluster that is down, or cannot be asked, may be the one that was meant.
for other in 127.0.0.1:1 unix://x; do
  ETCDCTL_ENDPOINTS=$other rejects 'may name different clusters' v3 del k --dial-timeout 100ms
done
[[ $(gryadkactl v3 get k) == new && $(gryadkactl v3 get k --rev 2) == old && $(gryadkactl get d/k) == 1 ]]
cmp saved before

# Reads work, and so does a write whose option names the cluster.
gryadkactl revert k --to 2; gryadkactl history k; gryadkactl ls; gryadkactl clients
gryadkactl revert k --to 2 --yes --endpoints "$production" 2>out
grep "using cluster $id at http://$production, from --endpoints" out
[[ $(gryadkactl v3 get k) == old ]]
