# shellcheck shell=bash
# shellcheck disable=SC2086 # Some variables hold several arguments.
# shellcheck disable=SC2154 # The test defines some variables before it runs this script.
get() { gryadkactl v3 get k "$@"; }
export ETCDCTL_USER=root:tulip ETCDCTL_ENDPOINTS=127.0.0.1:12379
get --endpoints localhost:12379
ETCDCTL_ENDPOINTS=127.0.0.2:12379 fails 'ETCDCTL_USER was not used' get --endpoints localhost:12379
ETCDCTL_CACERT=ca.pem fails 'a login is needed' get --endpoints 127.0.0.1:32379
url=https://127.0.0.1:32379
SSL_CERT_FILE=ca.pem fails 'a login is needed' get --endpoints $url
ETCDCTL_CACERT=ca.pem fails 'a login is needed' get --endpoints $url --insecure-skip-tls-verify

export ETCDCTL_INSECURE_SKIP_TLS_VERIFY=true ETCDCTL_CACERT=other.pem
rejects() { until get "$@" --timeout 1s 2>&1 | grep certificate; do ((SECONDS < 100)); done; }
rejects --endpoints $url $login
GRYADKA_CACERT=other.pem ETCDCTL_ENDPOINTS=$url rejects
ETCDCTL_ENDPOINTS='' rejects --endpoints $url --cacert other.pem
ETCDCTL_USER=root ETCDCTL_PASSWORD=tulip fails NAME:PASSWORD gryadkactl import-etcd :2379 --output saved

# The source of an import takes all of etcdctl's credentials.
unset "${!ETCDCTL_@}"
env $variables gryadkactl import-etcd 127.0.0.1:22379 --output saved
ETCDCTL_CACERT=ca.pem ETCDCTL_USER=root ETCDCTL_PASSWORD=tulip gryadkactl import-etcd $url --output saved
env $variables gryadkactl import-etcd 127.0.0.1:2379 --output saved
