//! `gryadkactl` as an operator of `gryadka-etcd` uses it: with etcd's defaults, and one endpoint.

use crate::support::hosts::run_on_own_host;

fn run(script: &str) {
    run_on_own_host(&format!("{}\n{script}", include_str!("etcd_operator/prelude.sh")));
}

#[test]
fn the_examples_of_the_help_work_after_that_of_the_readme() {
    run(include_str!("etcd_operator/help.sh"));
}

#[test]
fn the_short_commands_use_v3_only_where_v2_is_off() {
    run(include_str!("etcd_operator/short_commands.sh"));
}

#[test]
fn du_agrees_with_etcdctl_and_respects_permissions() {
    run(include_str!("etcd_operator/du.sh"));
}

#[test]
fn du_and_compare_cover_the_v2_and_redis_keys_of_caspaxos() {
    run(include_str!("etcd_operator/caspaxos_keys.sh"));
}

#[test]
fn du_and_compare_cover_both_keyspaces_of_a_member_or_fail() {
    run(include_str!("etcd_operator/every_keyspace.sh"));
}

#[test]
fn status_names_the_largest_prefix_when_space_is_short() {
    run(include_str!("etcd_operator/largest_prefix.sh"));
}

#[test]
fn a_report_covers_all_members_or_fails() {
    run(include_str!("etcd_operator/members.sh"));
}

#[test]
fn a_report_does_not_fail_on_a_stopped_node_whose_acceptor_was_removed() {
    run(include_str!("etcd_operator/removed_node.sh"));
}

#[test]
fn a_report_fails_if_it_cannot_find_the_node_of_an_added_acceptor() {
    run(include_str!("etcd_operator/added_node.sh"));
}

#[test]
fn an_advertised_address_that_leads_to_another_member_is_not_trusted() {
    run(include_str!("etcd_operator/shared_address.sh"));
}

#[test]
fn every_command_works_behind_a_load_balancer_without_discovery() {
    run(include_str!("etcd_operator/load_balancer.sh"));
}

#[test]
fn status_shows_a_ready_node_with_figures_from_after_its_probe() {
    run(include_str!("etcd_operator/slow_probe.sh"));
}

#[test]
fn status_fails_if_it_may_not_list_the_members() {
    run(include_str!("etcd_operator/unlisted.sh"));
}
