//! Variables that name different clusters stop every write, and a command that replaces or
//! discards much data names its cluster first.

use super::connection_forms::MEMBER;
use super::etcdctl::run;

/// `rejects TEXT WORDS...` requires that `gryadkactl WORDS...` exits with 2, and with TEXT.
const CLUSTERS: &str = r#"
    rejects() { local code=0; gryadkactl "${@:2}" 2>out || code=$?; cat out; ((code == 2)); grep -q -- "$1" out; }
    member 1 http --enable-v2 --listen-client-urls=http://127.0.0.1:12379,http://127.0.0.2:12379
    member 2 http
    production=127.0.0.1:12379 staging=127.0.0.1:22379
    id_of() { gryadkactl status --wait 100s --endpoints $1 -w json | grep -oP 'clusterId": "\K\w+'; }
    id=$(id_of $production) staging_id=$(id_of $staging)
    export GRYADKA_ENDPOINTS=$production XDG_STATE_HOME=$PWD"#;

#[test]
fn no_command_writes_if_etcdctl_names_another_cluster() {
    const CASES: &str = r#"
        gryadkactl v3 put k old; gryadkactl v3 put k new; gryadkactl put d/k 1; gryadkactl backup saved
        cp saved before
        export ETCDCTL_ENDPOINTS=$staging
        for words in 'revert k --to 2 --yes' 'v3 del k --prefix --yes' 'del d --recursive --yes' \
            'v3 compact current' 'restore saved --merge replace' abort-restore 'upgrade finish' \
            'import 127.0.0.1:1' "import-etcd $staging --merge keep" 'put d/k 2' 'cas d/k 1 2' \
            'incr d/k' 'del d/k' 'v3 put k lost' 'v3 del k' 'lock l' 'v3 lock l' 'elect e v' \
            'v3 elect e v' 'clients --disconnect-user ann' 'backup saved' 'backup --follow archive' \
            'export-etcd saved'; do
          rejects "GRYADKA_ENDPOINTS names cluster $id, but ETCDCTL_ENDPOINTS names cluster $staging_id" \
            $words --dial-timeout 100s
        done
        grep -e --endpoints out
        # A cluster that is down, or cannot be asked, may be the one that was meant.
        for other in 127.0.0.1:1 unix://x; do
          ETCDCTL_ENDPOINTS=$other rejects 'may name different clusters' v3 del k --dial-timeout 100ms
        done
        [[ $(gryadkactl v3 get k) == new && $(gryadkactl v3 get k --rev 2) == old && $(gryadkactl get d/k) == 1 ]]
        cmp saved before

        # Reads work, and so does a write whose option names the cluster.
        gryadkactl revert k --to 2; gryadkactl history k; gryadkactl ls; gryadkactl clients
        gryadkactl revert k --to 2 --yes --endpoints $production 2>out
        grep "using cluster $id at http://$production, from --endpoints" out
        [[ $(gryadkactl v3 get k) == old ]]"#;
    run(&[MEMBER, CLUSTERS, CASES].concat());
}

#[test]
fn variables_may_name_one_cluster_by_different_addresses() {
    const CASES: &str = r#"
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
        ETCDCTL_ENDPOINTS=127.0.0.2:32379 gryadkactl v3 put k v --dial-timeout 100s --timeout 100s"#;
    run(&[MEMBER, CLUSTERS, CASES].concat());
}

#[test]
fn the_commands_that_need_a_cluster_file_follow_the_same_rule() {
    const CASES: &str = r#"
        cp "$ROOT/configs/gryadka-locks-cluster.json" c.json
        for file in $(gryadkactl deploy c.json); do gryadka $file 2>>server.log & done
        gryadkactl status --cluster c.json --wait 100s
        export GRYADKA_CLUSTER=c.json
        for words in 'acceptors dump' 'chaos get' 'debug all' status 'get k'; do
          rejects 'GRYADKA_CLUSTER .* GRYADKA_ENDPOINTS' $words
        done
        unset GRYADKA_ENDPOINTS
        export ETCDCTL_ENDPOINTS=$staging
        for words in 'acceptors wipe a3' 'acceptors shrink a3' 'acceptors replace a3 a4' \
            'acceptors rm-prepare all a3 2' 'acceptors rm-accept all a3 2' 'chaos kill p1' 'del k'; do
          rejects 'GRYADKA_CLUSTER .* ETCDCTL_ENDPOINTS' $words
        done
        gryadkactl acceptors dump; gryadkactl debug all; gryadkactl acceptors rescan --cluster c.json
        ETCDCTL_ENDPOINTS=localhost:8002 GRYADKA_ENDPOINTS=127.0.0.1:8003 gryadkactl acceptors rescan"#;
    run(&[MEMBER, CLUSTERS, CASES].concat());
}

#[test]
fn an_etcd_without_the_v2_api_is_told_from_another_cluster() {
    crate::support::require("etcd");
    const CASES: &str = r#"
        etcd --enable-v2=false --{listen,advertise}-client-urls=http://127.0.0.1:2379,http://127.0.0.2:2379 2>etcd.log &
        until etcdctl put k v; do ((SECONDS < 100)); done
        for words in 'v3 put k lost' 'backup saved' status; do
          fails 'cluster ID mismatch' gryadkactl $words --endpoints 127.0.0.1:2379,$production --dial-timeout 100s
        done
        gryadkactl v3 del k --prefix --yes --endpoints 127.0.0.1:2379,localhost:2379 --dial-timeout 100s 2>out
        grep "using cluster $(grep -oP 'member \w+ .* to cluster \K\w+|"cluster-id":"\K\w+' etcd.log | head -1) at" out
        export ETCDCTL_ENDPOINTS=127.0.0.2:2379
        rejects 'but ETCDCTL_ENDPOINTS names cluster' v3 put k lost --dial-timeout 100s
        GRYADKA_ENDPOINTS=127.0.0.1:2379 gryadkactl v3 put k v --dial-timeout 100s"#;
    run(&[MEMBER, CLUSTERS, CASES].concat());
}
