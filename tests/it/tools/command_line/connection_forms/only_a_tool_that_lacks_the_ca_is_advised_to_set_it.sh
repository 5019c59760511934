# shellcheck shell=bash
# shellcheck disable=SC2086 # Some variables hold several arguments.
status() { gryadkactl status --dial-timeout 100s --endpoints https://127.0.0.1:$1 --cacert $2; }
fails 'set GRYADKA_CACERT' status 32379 other.pem
fails 'does not use TLS' status 2379 ca.pem
if grep GRYADKA_CACERT out; then exit 1; fi

own=https://127.0.0.1:2480
for trust in other.pem 'ca.pem --peer-cert-allowed-cn=wrong'; do
  gryadka-etcd --{listen,advertise}-client-urls=http://127.0.0.1:2479 \
    --{listen,initial-advertise}-peer-urls=$own --initial-cluster-state=existing \
    --initial-cluster=default=$own,m3=https://127.0.0.1:32379 \
    --peer-cert-file=n.pem --peer-key-file=n.key --peer-trusted-ca-file $trust 2>joiner.log &
  joiner=$!
  grep -m1 'cannot connect: invalid peer certificate' <(tail -Fn +1 joiner.log)
  if grep GRYADKA_CACERT joiner.log; then exit 1; fi
  kill -KILL $joiner; wait $joiner || true; rm joiner.log
done
