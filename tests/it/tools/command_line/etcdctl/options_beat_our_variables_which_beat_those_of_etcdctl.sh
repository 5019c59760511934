# shellcheck shell=bash
sed 's|"nodes"|"tls": {"directory": "."}, &|' "$ROOT/configs/raft-cluster.json" >c.json
gryadkactl certs c.json r1
gryadkactl certs c.json --client root; gryadkactl certs c.json --client nobody
printf '\xef\xbb\xbfp: \xc3\xa4 \r\n' >password
password=$'p: \xc3\xa4 ' url=https://127.0.0.1:2379
gryadka-etcd --{listen,advertise}-client-urls=$url --cert-file=r1.pem --key-file=r1.key \
  --trusted-ca-file=ca.pem --client-cert-auth --root-password-file=password \
  --bcrypt-cost=4 2>server.log &
gryadkactl --cacert ca.pem --cert=root.pem status --key root.key --wait 100s
GRYADKA_CACERT=none gryadkactl --endpoints 127.0.0.1:2379 v3 --cacert ca.pem put k v \
  --cert root.pem --key root.key

export ETCDCTL_CACERT=ca.pem ETCDCTL_CERT=nobody.pem ETCDCTL_KEY=nobody.key
fails 'permission denied' gryadkactl v3 get k
ETCDCTL_USER=root:$password gryadkactl backup --endpoints $url saved
ETCDCTL_USER=root ETCDCTL_PASSWORD=$password gryadkactl v3 lock l -- true
export ETCDCTL_USER=root:wrong
fails 'authentication failed' gryadkactl v3 get k
gryadkactl v3 get k --user root --password "$(<password)"
GRYADKA_TOKEN=wrong gryadkactl v3 get k --user "root:$password"
GRYADKA_CERT=root.pem GRYADKA_KEY=root.key gryadkactl v3 get k
ETCDCTL_CACERT=none GRYADKA_CACERT=ca.pem gryadkactl v3 get k --password "$password"

# The password for other nodes goes only to a server that their CA vouches for.
export ETCDCTL_ENDPOINTS=https://127.0.0.1:1
fails 'authentication failed' gryadkactl v3 get k --endpoints $url
ETCDCTL_CACERT=none gryadkactl v3 get k --endpoints $url \
  --cacert ca.pem --cert root.pem --key root.key
