# shellcheck shell=bash
# shellcheck disable=SC2034 # The scripts that the test appends use the variables.
# shellcheck disable=SC2086 # Some variables hold several arguments.
key=(-x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2)
openssl req "${key[@]}" -subj /CN=ca -keyout ca.key -out ca.pem
openssl req "${key[@]}" -subj /CN=other -keyout other.key -out other.pem
openssl req "${key[@]}" -subj /CN=node -CA ca.pem -CAkey ca.key -keyout n.key -out n.pem \
  -addext basicConstraints=critical,CA:FALSE -addext subjectAltName=IP:127.0.0.1,DNS:localhost
echo tulip >password
member '' http
member 1 http --root-password-file=password
member 2 https --cert-file=n.pem --key-file=n.key --trusted-ca-file=ca.pem --client-cert-auth
member 3 https --cert-file=n.pem --key-file=n.key --root-password-file=password
files='--cacert ca.pem --cert n.pem --key n.key' login='--user root:tulip'
variables='ETCDCTL_CACERT=ca.pem ETCDCTL_CERT=n.pem ETCDCTL_KEY=n.key'
fill() {
  gryadkactl status --wait 100s --endpoints 127.0.0.1:$1 "${@:2}"
  gryadkactl v3 put k $1 --endpoints 127.0.0.1:$1 "${@:2}"
}
fill 2379; fill 12379 $login; fill 22379 $files; fill 32379 --cacert ca.pem $login
