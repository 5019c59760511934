//! Variables that name different clusters stop every write, and a command that replaces or
//! discards much data names its cluster first.

use super::connection_forms::MEMBER;
use super::etcdctl::run;

/// `rejects TEXT WORDS...` requires that `gryadkactl WORDS...` exits with 2, and with TEXT.
const CLUSTERS: &str = include_str!("naming/clusters.sh");

#[test]
fn no_command_writes_if_etcdctl_names_another_cluster() {
    const CASES: &str =
        include_str!("naming/no_command_writes_if_etcdctl_names_another_cluster.sh");
    run(&[MEMBER, CLUSTERS, CASES].concat());
}

#[test]
fn variables_may_name_one_cluster_by_different_addresses() {
    const CASES: &str =
        include_str!("naming/variables_may_name_one_cluster_by_different_addresses.sh");
    run(&[MEMBER, CLUSTERS, CASES].concat());
}

#[test]
fn the_commands_that_need_a_cluster_file_follow_the_same_rule() {
    const CASES: &str =
        include_str!("naming/the_commands_that_need_a_cluster_file_follow_the_same_rule.sh");
    run(&[MEMBER, CLUSTERS, CASES].concat());
}

#[test]
fn an_etcd_without_the_v2_api_is_told_from_another_cluster() {
    crate::support::require("etcd");
    const CASES: &str =
        include_str!("naming/an_etcd_without_the_v2_api_is_told_from_another_cluster.sh");
    run(&[MEMBER, CLUSTERS, CASES].concat());
}
