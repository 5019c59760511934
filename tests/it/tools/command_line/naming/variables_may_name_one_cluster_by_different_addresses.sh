# shellcheck shell=bash
# shellcheck disable=SC2154 # The test defines some variables before it runs this script.
for ETCDCTL_ENDPOINTS in '' localhost:12379 127.0.0.2:12379 127.0.0.1:1,http://127.0.0.2:12379/; do
  export ETCDCTL_ENDPOINTS
  gryadkactl v3 put k v --dial-timeout 100s
  gryadkactl v3 del k --prefix --yes --dial-timeout 100s 2>out
  [[ $(<out) == "using cluster $id at http://$production, from GRYADKA_ENDPOINTS" ]]
done

# etcdctl's address has no scheme, and only our variables have the certificates.
key=(-x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2)
openssl req "${key[@]}" -subj /CN=ca -keyout ca.key -out ca.pem
openssl req "${key[@]}" -subj /CN=node -CA ca.pem -CAkey ca.key -keyout n.key -out n.pem \
  -addext basicConstraints=critical,CA:FALSE -addext subjectAltName=IP:127.0.0.1,IP:127.0.0.2
member 3 https --listen-client-urls=https://127.0.0.1:32379,https://127.0.0.2:32379 \
  --cert-file n.pem --key-file n.key --trusted-ca-file ca.pem --client-cert-auth
export GRYADKA_ENDPOINTS=127.0.0.1:32379 GRYADKA_CACERT=ca.pem GRYADKA_CERT=n.pem GRYADKA_KEY=n.key
ETCDCTL_ENDPOINTS=127.0.0.2:32379 gryadkactl v3 put k v --dial-timeout 100s --timeout 100s
