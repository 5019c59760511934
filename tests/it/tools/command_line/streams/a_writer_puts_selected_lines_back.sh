# shellcheck shell=bash
# shellcheck disable=SC2154 # The test defines some variables before it runs this script.
export GRYADKA_ENDPOINTS=$address:8001 GRYADKA_TIMEOUT=100s
GRYADKA_TOKEN=$(gryadkactl user shop users.json --role write); export GRYADKA_TOKEN
raftkvd --host "$address" --port 8001 --cluster "http://$address:8101" --users users.json &
server=$!; trap 'kill $server; wait' EXIT
gryadkactl put shop/1 spoiled
echo '{"key":"shop/1","value":"saved","createdIndex":1,"modifiedIndex":1}' >shop
gryadkactl restore --lines shop --merge replace; gryadkactl get shop/1
