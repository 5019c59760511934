//! `gryadkactl` connects wherever the real etcdctl does, and says why if it cannot.

use super::etcdctl::run;

/// `member N SCHEME FLAGS...` starts a cluster that serves clients on port N2379.
pub(super) const MEMBER: &str = include_str!("connection_forms/member.sh");

/// Plain text on 2379, with users on 12379, TLS with client certificates on 22379, and TLS with
/// users on 32379. Each cluster's key `k` has its port as the value.
const CLUSTERS: &str = include_str!("connection_forms/clusters.sh");

#[test]
fn we_connect_wherever_etcdctl_does() {
    const FORMS: &str = include_str!("connection_forms/we_connect_wherever_etcdctl_does.sh");
    run(&[MEMBER, CLUSTERS, FORMS].concat());
}

#[test]
fn etcdctls_variables_neither_leak_a_password_nor_weaken_a_connection() {
    const CASES: &str = include_str!(
        "connection_forms/etcdctls_variables_neither_leak_a_password_nor_weaken_a_connection.sh"
    );
    run(&[MEMBER, CLUSTERS, CASES].concat());
}

#[test]
fn four_reasons_for_a_rejection_have_four_messages() {
    const CASES: &str =
        include_str!("connection_forms/four_reasons_for_a_rejection_have_four_messages.sh");
    run(&[MEMBER, CASES].concat());
}

#[test]
fn only_a_tool_that_lacks_the_ca_is_advised_to_set_it() {
    const CASES: &str =
        include_str!("connection_forms/only_a_tool_that_lacks_the_ca_is_advised_to_set_it.sh");
    run(&[MEMBER, CLUSTERS, CASES].concat());
}
