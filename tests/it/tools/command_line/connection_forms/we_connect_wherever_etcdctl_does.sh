# shellcheck shell=bash
# shellcheck disable=SC2086 # Some variables hold several arguments.
# shellcheck disable=SC2154 # The test defines some variables before it runs this script.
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
          [[ $(env $environment etcdctl $patience $options get k --print-value-only) == "$port" ]]
          [[ $(env $environment gryadkactl $patience $options v3 get k) == "$port" ]]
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
        ETCDCTL_INSECURE_SKIP_TLS_VERIFY=true gryadkactl backup saved --endpoints :32379 $login
