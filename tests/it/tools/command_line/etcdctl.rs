//! `gryadkactl` with etcdctl's options, variables and default endpoint.

use crate::support::hosts::run_on_own_host;

/// `fails TEXT COMMAND...` requires that the command fails with TEXT in its output.
pub(super) fn run(script: &str) {
    const PRELUDE: &str = r#"set -x
        fails() { if "${@:2}" >out 2>&1; then exit 1; fi; cat out; grep -q -- "$1" out; }"#;
    run_on_own_host(&format!("{PRELUDE}\n{script}"));
}

#[test]
fn the_default_endpoint_serves_all_but_destructive_commands() {
    run(r#"
        gryadka-etcd --enable-v2 2>server.log &
        gryadkactl status --wait 100s
        gryadkactl v3 put k old; gryadkactl v3 put k new; gryadkactl backup saved
        [[ $(gryadkactl history k) == *old*new ]]
        [[ $(gryadkactl revert k --to 2) == *'change 1'* ]]
        for words in 'restore saved --merge replace' abort-restore 'revert k --to 2 --yes' \
            'v3 del k --prefix --yes' 'del k --recursive --yes' 'v3 compact current' \
            'upgrade finish' 'import 127.0.0.1:1' 'import-etcd 127.0.0.1:1'; do
          fails 'no nodes' gryadkactl $words
        done
        [[ $(gryadkactl -w json --password -x --user ann v3 get k) == {* ]]
        [[ $(gryadkactl --write-out=json v3 get k) == {* ]]
        fails 'v3 ls PREFIX' gryadkactl v3 get k --prefix
        gryadkactl v3 put -- --prefix v; gryadkactl v3 get -- --prefix
        ETCDCTL_DISCOVERY_SRV=other.invalid fails 'not supported' gryadkactl v3 put k lost
        export ETCDCTL_ENDPOINTS=127.0.0.1:2379
        fails 'may name the source' gryadkactl import-etcd 127.0.0.1:1
        gryadkactl revert k --to 2 --yes

        # Variables that are meant for another cluster change no command that names its nodes.
        unset GRYADKA_TIMEOUT
        export ETCDCTL_CACERT=none ETCDCTL_CERT=none ETCDCTL_KEY=none ETCDCTL_COMMAND_TIMEOUT=x
        export ETCDCTL_USER
        for ETCDCTL_ENDPOINTS in '' 127.0.0.1:1 unix://x; do for ETCDCTL_USER in ann ann:x; do
          [[ $(gryadkactl v3 get --endpoints 127.0.0.1:2379 k --timeout 100s 2>&1) == old ]]
          gryadkactl put --endpoints 127.0.0.1:2379 k v --timeout 100s
          GRYADKA_ENDPOINTS=127.0.0.1:2379 gryadkactl get k --timeout 100s
        done; done
        gryadkactl backup --verify saved
        fails 'ETCDCTL_CACERT was not used' gryadkactl status --endpoints 127.0.0.1:1
    "#);
}

#[test]
fn options_beat_our_variables_which_beat_those_of_etcdctl() {
    run(r#"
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
    "#);
}

#[test]
fn a_users_file_and_its_tokens_may_come_from_a_windows_editor() {
    run(r#"
        token=$(gryadkactl user ann users.json --role admin)
        sed -i '1s/^/\xef\xbb\xbf/; s/$/\r/' users.json
        printf '\xef\xbb\xbf%s\r\n' "$token" >token
        raftkvd --port 2379 --users users.json 2>server.log &
        GRYADKA_TOKEN=$(<token) gryadkactl put k v
        gryadkactl v3 put k v --user "ann:$(<token)"
        export ETCDCTL_USER=ann:$token
        gryadkactl get k --endpoints 127.0.0.1:2379
        ETCDCTL_ENDPOINTS=127.0.0.1:1 fails 401 gryadkactl get k --endpoints 127.0.0.1:2379

        sed 's|"nodes"|"users": "users.json", &|' "$ROOT/configs/gryadka-locks-cluster.json" >c.json
        for file in $(gryadkactl deploy c.json); do gryadka $file 2>>server.log & done
        gryadkactl status --cluster c.json --wait 100s
        [[ $(redis-cli -p 8051 -a "$(<token)" SET k v) == OK ]]
    "#);
}

#[test]
fn the_chart_logs_in_whether_or_not_a_password_was_set_with_an_editors_bytes() {
    run(r#"
        echo 127.0.0.1 localhost g-0.g.n.svc g-client.n.svc >hosts; mount --bind hosts /etc/hosts
        mkdir passwords; printf '\xef\xbb\xbfsecret\r\n' >passwords/root
        gryadka-etcd --root-password-file=passwords/root --bcrypt-cost=4 2>server.log &
        ctl() {
          gryadkactl chart --name=g --namespace=n --protocol=raft --scheme=http --replicas=1 \
            --restores=false --forgets-users=false --{files,secrets,volume,scratch}=. ctl -- "$@"
        }
        gryadkactl status --wait 100s --user root:secret
        ctl v3 put k v
        curl -fsS -u root:secret 127.0.0.1:2379/v3/auth/user/changepw \
          -d '{"name": "root", "password": "\ufeffsecret\r"}'
        ctl v3 get k
        gryadkactl v3 get k --user "root:$(<passwords/root)"
        fails GRYADKA_PLAINTEXT_TOKEN gryadkactl v3 get k --endpoints g-0.g.n.svc:2379 --user root:x
    "#);
}
