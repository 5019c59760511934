//! One name is one lock, in whichever keyspace each contender takes it.

use crate::support::hosts::run_on_own_host;

fn run(script: &str) {
    let preludes = [include_str!("etcd_operator/prelude.sh"), include_str!("locks/prelude.sh")];
    run_on_own_host(&format!("{}\n{script}", preludes.join("\n")));
}

#[test]
fn a_lock_excludes_the_contenders_of_both_keyspaces() {
    run(include_str!("locks/both.sh"));
}

#[test]
fn a_holder_that_loses_either_key_stops_and_frees_the_other() {
    run(include_str!("locks/lost.sh"));
}

#[test]
fn members_that_differ_in_v2_have_one_lock() {
    run(include_str!("locks/mixed.sh"));
}

#[test]
fn an_observer_shows_each_leader_once_with_its_own_token() {
    run(include_str!("locks/observers.sh"));
}

#[test]
fn a_user_who_may_write_only_v3_keys_takes_the_v3_lock() {
    run(include_str!("locks/only_v3.sh"));
}
