# shellcheck shell=bash
# shellcheck disable=SC2034 # The scripts that the test appends use the variables.
# shellcheck disable=SC2086 # Some variables hold several arguments.
rejects() { local code=0; gryadkactl "${@:2}" 2>out || code=$?; cat out; ((code == 2)); grep -q -- "$1" out; }
member 1 http --enable-v2 --listen-client-urls=http://127.0.0.1:12379,http://127.0.0.2:12379
member 2 http
production=127.0.0.1:12379 staging=127.0.0.1:22379
id_of() { gryadkactl status --wait 100s --endpoints $1 -w json | grep -oP 'clusterId": "\K\w+'; }
id=$(id_of $production) staging_id=$(id_of $staging)
export GRYADKA_ENDPOINTS=$production XDG_STATE_HOME=$PWD
