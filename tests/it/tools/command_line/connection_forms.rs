//! `gryadkactl` connects wherever the real etcdctl does, and says why if it cannot.

use super::etcdctl::run;

/// `member N SCHEME FLAGS...` starts a cluster that serves clients on port N2379.
pub(super) const MEMBER: &str = r#"
    member() {
      local client=$2://127.0.0.1:${1}2379 peer=http://127.0.0.1:${1}2380
      gryadka-etcd --name=m$1 --{listen,advertise}-client-urls=$client --bcrypt-cost=4 \
        --{listen,initial-advertise}-peer-urls=$peer --initial-cluster=m$1=$peer "${@:3}" 2>m$1.log &
    }"#;

/// Plain text on 2379, with users on 12379, TLS with client certificates on 22379, and TLS with
/// users on 32379. Each cluster's key `k` has its port as the value.
const CLUSTERS: &str = r#"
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
    fill 2379; fill 12379 $login; fill 22379 $files; fill 32379 --cacert ca.pem $login"#;

#[test]
fn we_connect_wherever_etcdctl_does() {
    const FORMS: &str = r#"
        set -f
        for name in system system:a; do
          etcdctl --endpoints :12379 $login user add $name --new-user-password "p:$name"
          etcdctl --endpoints :12379 $login user grant-role $name root
        done
        unset ETCDCTL_DIAL_TIMEOUT ETCDCTL_COMMAND_TIMEOUT
        count=0
        while IFS='|' read -r port environment options; do
          [[ $port ]] || continue
          patience='--dial-timeout 100s --command-timeout=100s'
          [[ $(env $environment etcdctl $patience $options get k --print-value-only) == $port ]]
          [[ $(env $environment gryadkactl $patience $options v3 get k) == $port ]]
          env $environment gryadkactl backup saved $options $patience
          ((++count))
        done <<END
2379||
2379||--endpoints 127.0.0.1:2379
2379||--endpoints=:2379
2379||--endpoints=http://localhost:2379/
2379||--endpoints=http://[127.0.0.1]:2379
2379||--endpoints=http://127.0.0.1:2379/v3
2379||--endpoints=127.0.0.1:1,127.0.0.1:2379
2379||--endpoints 127.0.0.1:1 --endpoints 127.0.0.1:2379
2379||--endpoints 127.0.0.1:2379 --debug
2379||--debug=false --insecure-transport --keepalive-time=10s --keepalive-timeout 1m30s
2379|$variables|--endpoints http://127.0.0.1:2379
12379||--endpoints 127.0.0.1:12379 $login
12379||--endpoints 0.0.0.0:12379 --user root --password tulip
12379|ETCDCTL_ENDPOINTS=:12379 ETCDCTL_USER=root:tulip|
12379|ETCDCTL_USER=root ETCDCTL_PASSWORD=tulip|--endpoints localhost:12379
12379|ETCDCTL_ENDPOINTS=localhost:12379 ETCDCTL_PASSWORD=tulip|--user root
12379||--endpoints :12379 --user system:p:system
12379||--endpoints :12379 --user system:a --password p:system:a
22379||--endpoints https://127.0.0.1:22379 $files
22379||--endpoints 127.0.0.1:22379 $files
22379|$variables|--endpoints 127.0.0.1:22379
22379|$variables|--endpoints 127.0.0.1:1,localhost:22379
22379|$variables|--endpoints https://[127.0.0.1]:22379
22379|$variables ETCDCTL_ENDPOINTS=127.0.0.1:22379|
22379|ETCDCTL_CACERT=ca.pem|--endpoints 127.0.0.1:22379 --cert n.pem --key n.key
22379|ETCDCTL_CERT=n.pem ETCDCTL_KEY=n.key|--endpoints 127.0.0.1:22379 --cacert ca.pem
22379|SSL_CERT_FILE=ca.pem|--endpoints https://127.0.0.1:22379 --cert n.pem --key n.key
22379|SSL_CERT_FILE=ca.pem ETCDCTL_CERT=n.pem ETCDCTL_KEY=n.key|--endpoints 127.0.0.1:22379
32379|ETCDCTL_CACERT=ca.pem ETCDCTL_USER=root:tulip|--endpoints 127.0.0.1:32379
32379|SSL_CERT_FILE=ca.pem|--endpoints https://localhost:32379 $login
32379|SSL_CERT_FILE=ca.pem|--endpoints 127.0.0.1:32379 --insecure-transport=false $login
32379||--endpoints https://127.0.0.1:32379 --cacert other.pem --insecure-skip-tls-verify $login
32379|ETCDCTL_CACERT=other.pem ETCDCTL_INSECURE_SKIP_TLS_VERIFY=true|--endpoints https://127.0.0.1:32379 $login
END
        ((count == 33))

        # These logins work here, although etcdctl rejects them.
        gryadkactl v3 get k --endpoints :12379 --user root:tulip --password tulip
        ETCDCTL_USER=root:tulip ETCDCTL_PASSWORD=other gryadkactl v3 get k --endpoints :12379
        ETCDCTL_USER=system%3Aa ETCDCTL_PASSWORD=p:system:a gryadkactl v3 get k --endpoints :12379

        # The releases of etcdctl disagree on whether this option implies TLS, so both work.
        [[ $(gryadkactl v3 get k --insecure-skip-tls-verify) == 2379 ]]
        [[ $(gryadkactl v3 get k --insecure-skip-tls-verify --endpoints :32379 $login) == 32379 ]]
        ETCDCTL_INSECURE_SKIP_TLS_VERIFY=true gryadkactl backup saved --endpoints :32379 $login"#;
    run(&[MEMBER, CLUSTERS, FORMS].concat());
}

#[test]
fn etcdctls_variables_neither_leak_a_password_nor_weaken_a_connection() {
    const CASES: &str = r#"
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
        ETCDCTL_ENDPOINTS= rejects --endpoints $url --cacert other.pem
        ETCDCTL_USER=root ETCDCTL_PASSWORD=tulip fails NAME:PASSWORD gryadkactl import-etcd :2379 --output saved

        # The source of an import takes all of etcdctl's credentials.
        unset "${!ETCDCTL_@}"
        env $variables gryadkactl import-etcd 127.0.0.1:22379 --output saved
        ETCDCTL_CACERT=ca.pem ETCDCTL_USER=root ETCDCTL_PASSWORD=tulip gryadkactl import-etcd $url --output saved
        env $variables gryadkactl import-etcd 127.0.0.1:2379 --output saved"#;
    run(&[MEMBER, CLUSTERS, CASES].concat());
}

#[test]
fn four_reasons_for_a_rejection_have_four_messages() {
    const CASES: &str = r#"
        echo tulip >password
        member '' http --root-password-file=password --listen-dashboard-urls=http://127.0.0.1:8200
        gryadkactl status --wait 100s
        etcdctl --user root:tulip user add ann:rose
        for words in 'v3 get k' 'backup saved'; do
          fails 'a login is needed' gryadkactl $words
          fails 'the login is wrong' gryadkactl $words --user root:tulpi
          fails 'permission denied\|the role root' gryadkactl $words --user ann:rose
          if grep 'login\|listener' out; then exit 1; fi
          # The note is left out if the node is slow.
          says() {
            until gryadkactl $words --command-timeout 1s --endpoints :$1 --user root:tulip 2>&1 |
              grep "is not a client listener, but $2"; do ((SECONDS < 100)); done
          }
          says 8200 'a dashboard listener'
          says 2380 'a peer'
        done"#;
    run(&[MEMBER, CASES].concat());
}

#[test]
fn only_a_tool_that_lacks_the_ca_is_advised_to_set_it() {
    const CASES: &str = r#"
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
        done"#;
    run(&[MEMBER, CLUSTERS, CASES].concat());
}
