# shellcheck shell=bash
# shellcheck disable=SC2086 # Some variables hold several arguments.
member() {
  local client=$2://127.0.0.1:${1}2379 peer=http://127.0.0.1:${1}2380
  gryadka-etcd --name=m$1 --{listen,advertise}-client-urls=$client --bcrypt-cost=4 \
    --{listen,initial-advertise}-peer-urls=$peer --initial-cluster=m$1=$peer "${@:3}" 2>m$1.log &
}
