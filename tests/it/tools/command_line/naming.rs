//! A command that replaces or discards data names its cluster first.

use super::connection_forms::MEMBER;
use super::etcdctl::run;

/// `at_terminal ANSWER COMMAND` types the answer.
const CLUSTERS: &str = r#"
    at_terminal() {
      python3 -c 'import os, pty, sys; sys.exit(os.waitstatus_to_exitcode(pty.spawn(sys.argv[1:])))' \
        "${@:2}" <<<"$1"
    }
    member 1 http --enable-v2 --listen-client-urls=http://127.0.0.1:12379,http://127.0.0.2:12379
    member 2 http
    production=127.0.0.1:12379 staging=127.0.0.1:22379
    id_of() { gryadkactl status --wait 100s --endpoints $1 -w json | grep -oP 'clusterId": "\K\w+'; }
    id=$(id_of $production) staging_id=$(id_of $staging)
    export GRYADKA_ENDPOINTS=$production XDG_STATE_HOME=$PWD"#;

#[test]
fn each_destructive_command_names_its_cluster_and_asks_if_etcdctl_names_another() {
    const CASES: &str = r#"
        gryadkactl v3 put k old; gryadkactl v3 put k new; gryadkactl put d/k v; gryadkactl backup saved
        export ETCDCTL_ENDPOINTS=$staging
        for words in 'revert k --to 2 --yes' 'v3 del k --prefix --yes' 'del d --recursive --yes' \
            'v3 compact current' 'restore saved --merge replace' abort-restore 'upgrade finish' \
            'import 127.0.0.1:1' "import-etcd $staging --merge keep"; do
          fails 'nothing was changed' at_terminal n gryadkactl $words
          grep "using cluster $id at http://$production, from GRYADKA_ENDPOINTS" out
        done
        [[ $(gryadkactl v3 get k) == new && $(gryadkactl v3 get k --rev 2) == old && $(gryadkactl get d/k) == v ]]

        at_terminal y gryadkactl revert k --to 2 --yes
        [[ $(gryadkactl v3 get k) == old ]]
        gryadkactl revert k --to 3 --yes --dial-timeout 100s 2>out
        grep "warning: ETCDCTL_ENDPOINTS names cluster $staging_id" out
        [[ $(gryadkactl v3 get k) == new ]]"#;
    run(&[MEMBER, CLUSTERS, CASES].concat());
}

#[test]
fn nothing_is_asked_if_the_cluster_is_not_in_doubt() {
    const CASES: &str = r#"
        gryadkactl v3 put k old
        goes_on() { at_terminal n gryadkactl "$@" --dial-timeout 100s >out; if grep 'warning\|y/N' out; then exit 1; fi; }
        for ETCDCTL_ENDPOINTS in '' localhost:12379 127.0.0.2:12379; do
          export ETCDCTL_ENDPOINTS
          goes_on revert k --to 2 --yes
        done
        ETCDCTL_ENDPOINTS=$staging
        goes_on revert k --to 2 --yes --endpoints $production
        grep "using cluster $id at http://$production, from --endpoints" out
        goes_on revert k --to 2
        goes_on v3 put k new"#;
    run(&[MEMBER, CLUSTERS, CASES].concat());
}

#[test]
fn an_etcd_without_the_v2_api_is_told_from_another_cluster() {
    crate::support::require("etcd");
    const CASES: &str = r#"
        etcd --enable-v2=false 2>etcd.log &
        until etcdctl put k v; do ((SECONDS < 100)); done
        for words in 'v3 put k lost' 'backup saved' status; do
          fails 'cluster ID mismatch' gryadkactl $words --endpoints 127.0.0.1:2379,$production --dial-timeout 100s
        done
        gryadkactl v3 del k --prefix --yes --endpoints 127.0.0.1:2379,localhost:2379 --dial-timeout 100s 2>out
        grep "using cluster $(grep -oP 'member \w+ .* to cluster \K\w+|"cluster-id":"\K\w+' etcd.log | head -1) at" out"#;
    run(&[MEMBER, CLUSTERS, CASES].concat());
}
