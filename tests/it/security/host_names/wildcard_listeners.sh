# shellcheck shell=bash
set -x
ip address add 192.0.2.1/32 dev lo
raftkvd --host 0.0.0.0 --insecure 2>raftkvd.log &
gryadka-etcd --listen-client-urls=http://0.0.0.0:2379 --listen-peer-urls=http://0.0.0.0:2380 \
  --listen-metrics-urls=http://0.0.0.0:2381 --advertise-client-urls=http://kv-0.kv.shop.svc:2379 2>etcd.log &
status() { curl -s -o /dev/null -w '%{http_code}' -H "Host: $2" "http://$1"; }
for path in 9121/v2/members 2379/v2/members 2380/members 2381/metrics; do
  for host in localhost host.docker.internal kv-client.shop.svc.cluster.local; do
    until [[ $(status "127.0.0.1:$path" $host) == 200 ]]; do sleep 0.1; done
  done
  [[ $(status "127.0.0.1:$path" page.example) == 421 && $(status "127.0.0.9:$path" page.example) == 421 ]]
  [[ $(status "192.0.2.1:$path" page.example) == 200 ]]
done
[[ $(status 127.0.0.1:2379/v2/members kv-client.shop:2379) == 200 ]]
[[ $(status 127.0.0.1:2379/v2/members page.shop:2379) == 421 ]]
if grep -q ' lo$' /proc/net/if_inet6; then [[ $(status '[::1]:2379/v2/members' page.example) == 421 ]]; fi
