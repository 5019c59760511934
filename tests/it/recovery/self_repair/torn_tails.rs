//! Clusters with default settings whose power has failed in the middle of a write.

use super::*;
use crate::support::write;

on_both_protocols! {
    the_members_return_without_an_operator
    a_majority_says_how_to_continue_without_a_host_that_never_returns
}

const STEP: &str = "--self-repair=false, which loses those writes even if they were acknowledged";

fn start_with_a_key(protocol: Protocol) -> Cluster {
    let cluster = Cluster::start(protocol, 3);
    wait_for_records(&cluster);
    write(&format!("{}/k", cluster.url(0)), b"kept");
    (0..3).for_each(|node| expect_key(&cluster, node));
    cluster
}

/// Kills a node, and leaves one sector of a further frame in its store.
fn cut_power(cluster: &mut Cluster, node: usize) {
    cluster.kill(node);
    let path = data(cluster, node).join("store/0000000001.log");
    let end = fs::read(&path).unwrap().iter().rposition(|byte| *byte != 0).unwrap() + 1;
    let file = fs::File::options().write(true).open(path).unwrap();
    file.write_all_at(&[7; 512], end.next_multiple_of(512) as u64 + 1024).unwrap();
}

fn read(cluster: &Cluster, node: usize) -> Option<Vec<u8>> {
    let url = format!("{}/k?consistency=linearizable", cluster.url(node));
    request("GET", &url, None).ok().filter(|it| it.status == 200).map(|it| it.body)
}

fn expect_key(cluster: &Cluster, node: usize) {
    wait_until("it has the key", || read(cluster, node).is_some_and(|it| it == b"kept"));
}

fn the_members_return_without_an_operator(protocol: Protocol) {
    let mut cluster = start_with_a_key(protocol);
    for count in 1..=3 {
        (0..count).for_each(|node| cut_power(&mut cluster, node));
        (0..count).for_each(|node| cluster.launch(node));
        (0..3).for_each(|node| cluster.wait_ready(node));
        wait_until("the cluster is healthy", || ctl(&cluster, "status").status.success());
        (0..3).for_each(|node| expect_key(&cluster, node));
    }
    assert!((0..3).all(|node| !data(&cluster, node).join("safety-copies").exists()));
}

fn a_majority_says_how_to_continue_without_a_host_that_never_returns(protocol: Protocol) {
    let mut cluster = start_with_a_key(protocol);
    cluster.kill(2);
    cut_power(&mut cluster, 1);
    cluster.launch(1);
    cluster.wait_for_log(1, STEP);
    // A restart does not end the wait.
    cluster.stop(1);
    cluster.launch(1);
    wait_until("status gives the step", || {
        let output = ctl(&cluster, "status");
        !output.status.success() && String::from_utf8_lossy(&output.stdout).contains(STEP)
    });
    assert_eq!(read(&cluster, 0), None);

    // The step works, and self-repair can be turned on again before the host is replaced.
    for self_repair in [false, true] {
        cluster.stop(1);
        set_self_repair(&cluster, 1, self_repair);
        cluster.launch(1);
        expect_key(&cluster, 1);
        write(&format!("{}/k", cluster.url(0)), b"kept");
    }
}

#[test]
fn the_step_works_if_a_host_fails_while_the_acceptors_rewrite_all_keys() {
    let mut cluster = start_with_a_key(Protocol::Caspaxos);
    (0..2).for_each(|node| cut_power(&mut cluster, node));
    // The third disk is slow, so that the rewrite lasts.
    let _slow = cluster.inject_into_syncs(2, "delay_enter=700ms");
    (0..2).for_each(|node| cluster.launch(node));
    (0..2).for_each(|node| _ = cluster.wait_for_log(node, "prepare quorum 3 of"));
    cluster.kill(2);
    cluster.wait_for_log(0, "rewriting the keys needs all acceptors");
    assert!(cluster.log(0).contains(STEP) && read(&cluster, 0).is_none());

    for self_repair in [false, true] {
        for node in 0..2 {
            cluster.stop(node);
            set_self_repair(&cluster, node, self_repair);
            cluster.launch(node);
        }
        (0..2).for_each(|node| expect_key(&cluster, node));
        write(&format!("{}/k", cluster.url(0)), b"kept");
    }
}
