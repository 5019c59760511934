//! New clusters whose members are not all there, and settings that disagree with the data.

use serde_json::{Value, json};

use super::{Site, THREE};
use crate::support::{Process, program, wait_for_log, wait_until};

const NO_WRITES: &str = "its settings now list other members, so it takes no writes";

fn start(site: &Site, member: u8, more: &str) -> Process {
    site.start(member, &format!("{THREE} {more}"))
}

fn put(site: &Site, member: u8, value: &str) {
    site.call(member, "kv/put", &json!({ "key": "aw==", "value": value }));
}

/// The cluster's ID and the value, as this member has them.
fn read(site: &Site, member: u8) -> (Value, Value) {
    let response = site.call(member, "kv/range", &json!({ "key": "aw==" }));
    (response["header"]["cluster_id"].clone(), response["kvs"][0]["value"].clone())
}

/// Repeats the command until the cluster is ready for it.
fn operate(site: &Site, words: &str, member: u8) {
    let tool = program("gryadkactl");
    let line = format!("{} {words} --endpoints {}", tool.display(), site.url(member));
    wait_until(&line, || site.shell(&line).is_ok());
}

#[test]
fn two_of_three_members_restore_and_the_third_joins_them_later() {
    let site = Site::new();
    let _source = site.start(4, "");
    put(&site, 4, "b2xk");
    operate(&site, "backup saved", 4);

    let _members = [1, 2].map(|member| start(&site, member, "--await-restore"));
    operate(&site, "restore saved", 1);
    let restored = read(&site, 2);
    assert_eq!(restored.1, "b2xk");
    let _third = start(&site, 3, "");
    assert_eq!(read(&site, 3), restored);
}

#[test]
fn a_survivor_keeps_its_data_beside_a_cluster_that_was_restored_without_it() {
    let site = Site::new();
    let members = [1, 2, 3].map(|member| start(&site, member, ""));
    put(&site, 1, "b2xk");
    operate(&site, "backup saved", 1);
    put(&site, 1, "bmV3");
    assert_eq!(read(&site, 3).1, "bmV3");
    drop(members);
    site.shell("mv m1 m1.old; mv m2 m2.old").unwrap();

    let members = [1, 2].map(|member| start(&site, member, "--await-restore"));
    operate(&site, "restore saved", 1);
    let restored = read(&site, 2);
    assert_eq!(restored.1, "b2xk");
    let survivor = start(&site, 3, "--await-restore");
    wait_for_log(&survivor, "and this replica to cluster");
    assert_eq!(read(&site, 1), restored);

    drop(members);
    drop(survivor);
    site.shell("mv m1 m1.restored; mv m1.old m1").unwrap();
    let _earlier = [1, 3].map(|member| start(&site, member, ""));
    assert_eq!(read(&site, 3).1, "bmV3");
}

#[test]
fn a_member_without_await_restore_waits_for_all_and_says_so() {
    let site = Site::new();
    // One of the two leads the agreement, depending on their IDs.
    for flags in [["", "--await-restore"], ["--await-restore", ""]] {
        site.shell("rm -rf m1 m2").unwrap();
        let members = [start(&site, 1, flags[0]), start(&site, 2, flags[1])];
        for (member, flag) in members.iter().zip(flags) {
            let needs = if flag.is_empty() { "all members" } else { "the members that are ready" };
            wait_for_log(member, &format!("waiting for {needs}"));
        }
        assert!(members.iter().all(|member| !member.log().contains("has been founded")));
    }
}

#[test]
fn a_lone_member_warns_of_a_longer_initial_cluster() {
    let site = Site::new();
    let member = site.start(1, "");
    put(&site, 1, "b2xk");
    assert!(!member.log().contains(NO_WRITES));
    drop(member);
    for state in ["new", "existing"] {
        let member = start(&site, 1, &format!("--initial-cluster-state={state}"));
        wait_for_log(&member, NO_WRITES);
    }
}
