# shellcheck shell=bash
# shellcheck disable=SC2086 # Some variables hold several arguments.
ip address add 192.0.2.1/32 dev lo
export "$(sed -n 's/^ *\(GRYADKA_HOST_WHITELIST\): /\1=/p' "$ROOT"/configs/compose.yaml)"
raftkvd --host 0.0.0.0 --insecure 2>raftkvd.log &
unset GRYADKA_HOST_WHITELIST
gryadka-etcd --{listen,advertise}-client-urls=http://0.0.0.0:2479 \
  --listen-peer-urls=http://127.0.0.1:2480 --data-dir=open 2>open.log &
export "$(sed -n 's/^ *\(ETCD_HOST_WHITELIST\): /\1=/p' "$ROOT"/configs/compose.yaml)"
gryadka-etcd --{listen,advertise}-client-urls=http://0.0.0.0:2379 2>etcd.log &
status() { curl -s -o /dev/null -w '%{http_code}' -H "Host: $2" 192.0.2.1:$1/v2/members; }
for port in 9121 2379 2479; do
  for host in localhost e1 172.18.0.2; do
    until [[ $(status $port $host) == 200 ]]; do sleep 0.1; done
  done
done
[[ $(for port in 9121 2379 2479; do status $port page.example; done) == 421421200 ]]
