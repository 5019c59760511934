# shellcheck shell=bash
token=$(gryadkactl user ann users.json --role read | tail -1)
raftkvd --users users.json 2>log &
export GRYADKA_ENDPOINTS=127.0.0.1:9121
GRYADKA_TOKEN=$token gryadkactl status --wait 100s
eventually exits 1 '^other members: they cannot be listed: a login is needed' gryadkactl status
eventually exits 0 yes gryadkactl status --no-discovery
