# shellcheck shell=bash
# shellcheck disable=SC2086 # Some variables hold several arguments.
# shellcheck disable=SC2154 # The test defines some variables before it runs this script.
cp "$ROOT/configs/gryadka-locks-cluster.json" c.json
for file in $(gryadkactl deploy c.json); do gryadka "$file" 2>>server.log & done
gryadkactl status --cluster c.json --wait 100s
export GRYADKA_CLUSTER=c.json
for words in 'acceptors dump' 'chaos get' 'debug all' status 'get k'; do
  rejects 'GRYADKA_CLUSTER .* GRYADKA_ENDPOINTS' $words
done
unset GRYADKA_ENDPOINTS
export ETCDCTL_ENDPOINTS=$staging
for words in 'acceptors wipe a3' 'acceptors shrink a3' 'acceptors replace a3 a4' \
    'acceptors rm-prepare all a3 2' 'acceptors rm-accept all a3 2' 'chaos kill p1' 'del k'; do
  rejects 'GRYADKA_CLUSTER .* ETCDCTL_ENDPOINTS' $words
done
gryadkactl acceptors dump; gryadkactl debug all; gryadkactl acceptors rescan --cluster c.json
ETCDCTL_ENDPOINTS=localhost:8002 GRYADKA_ENDPOINTS=127.0.0.1:8003 gryadkactl acceptors rescan
