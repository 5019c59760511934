//! Nodes are killed and disks fail under load: nothing that was acknowledged
//! is lost, and the clients of the other nodes notice nothing. On Raft they
//! may notice the death of a leader, until there is another one.

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use crate::support::campaign::rounds;
use crate::support::load::Load;
use crate::support::{Cluster, Protocol, get, get_once, request, wait_for_end, wait_until, write};

on_both_protocols! {
    kill_9_of_one_node_after_the_other_loses_nothing
    kill_9_of_all_nodes_at_once_loses_nothing
    a_failed_fsync_ends_the_node_and_the_cluster_serves_on
    an_fsync_without_space_ends_the_node_too
    a_write_rejected_without_a_quorum_never_takes_effect
}

/// On a busy machine they may take too long once.
#[test]
fn a_listing_waits_for_acceptors_that_come_back() {
    let mut cluster = Cluster::start(Protocol::Caspaxos, 3);
    let all = format!("{}/v2/keys/?recursive=true", cluster.url(0));
    wait_until("a listing outlasts their absence", || {
        (1..3).for_each(|index| cluster.kill(index));
        let url = all.clone();
        let asked = std::thread::spawn(move || get(&url).status);
        wait_until("it waits for them", || {
            asked.is_finished()
                || cluster.ask(0, "/debug/underWay").is_some_and(|shown| shown["listings"] == 1)
        });
        (1..3).for_each(|index| cluster.launch(index));
        let status = asked.join().expect("it is answered");
        (1..3).for_each(|index| cluster.wait_ready(index));
        status == 200
    });
}

fn kill_9_of_one_node_after_the_other_loses_nothing(protocol: Protocol) {
    crate::support::deadlines::lengthen();
    let mut cluster = Cluster::start(protocol, 3);
    let mut load = Load::start(&cluster, 6);
    let mut random = SmallRng::seed_from_u64(50);
    for kill in 0..rounds(6, 50) {
        load.wait_for_answers(100);
        let leader = cluster.leader();
        // On Raft the leader every other time.
        let node = leader.filter(|_| kill % 2 == 0).unwrap_or(random.random_range(0..3));
        let others = [(node + 1) % 3, (node + 2) % 3];
        load.write_cold(&cluster, others[0]);
        load.excuse_death(node, leader);
        cluster.kill(node);
        load.expect_service(&cluster, &others);
        load.wait_for_answers(100);
        cluster.launch(node);
        load.expect_service(&cluster, &[node]);
    }
    load.finish_and_check(&cluster);
}

fn kill_9_of_all_nodes_at_once_loses_nothing(protocol: Protocol) {
    crate::support::deadlines::lengthen();
    let mut cluster = Cluster::start(protocol, 3);
    let mut load = Load::start(&cluster, 6);
    for _ in 0..rounds(3, 10) {
        load.wait_for_answers(100);
        load.write_cold(&cluster, 0);
        (0..3).for_each(|node| load.excuse_death(node, None));
        (0..3).for_each(|node| cluster.kill(node));
        (0..3).for_each(|node| cluster.launch(node));
        load.expect_service(&cluster, &[0, 1, 2]);
    }
    load.finish_and_check(&cluster);
}

fn a_failed_fsync_ends_the_node_and_the_cluster_serves_on(protocol: Protocol) {
    fail_syncs(protocol, "EIO");
}

/// As on a disk that promised more space than it has. Nobody knows what it has written.
fn an_fsync_without_space_ends_the_node_too(protocol: Protocol) {
    fail_syncs(protocol, "ENOSPC");
}

fn fail_syncs(protocol: Protocol, error: &str) {
    crate::support::deadlines::lengthen();
    let mut cluster = Cluster::start(protocol, 3);
    let load = Load::start(&cluster, 3);
    load.wait_for_answers(100);
    let leader = cluster.leader();
    let node = leader.unwrap_or(0);
    load.excuse_death(node, leader);
    let mut strace = cluster.inject_into_syncs(node, &format!("error={error}"));
    let status = wait_for_end(cluster.node(node));
    wait_for_end(&mut strace);
    let said = cluster.node(node).log();
    assert_eq!(status.code(), Some(74), "{said}");
    let last = said.lines().rfind(|line| line.contains("ERROR")).expect("an error");
    let store = format!("data/{}/store", cluster.name(node));
    assert!(last.contains(&store) && last.contains("fsync"), "{last}");
    println!("{last}");
    let injected = strace.log().lines().filter(|line| line.contains("INJECTED")).count();
    assert!(injected > 0, "{}", strace.log());
    load.expect_service(&cluster, &[(node + 1) % 3, (node + 2) % 3]);
    load.wait_for_answers(200);
    cluster.launch(node);
    load.expect_service(&cluster, &[node]);
    load.finish_and_check(&cluster);
}

fn a_write_rejected_without_a_quorum_never_takes_effect(protocol: Protocol) {
    let mut cluster = Cluster::start(protocol, 3);
    let url = format!("{}/v2/keys/k", cluster.url(0));
    write(&format!("{}/k", cluster.url(0)), b"before");
    cluster.kill(1);
    cluster.kill(2);
    // Only a write whose outcome is unknown may appear later. The rejected write comes last, so
    // that none of those can hide it.
    let mut possible = vec!["before".to_owned()];
    wait_until("a write is rejected", || {
        let value = format!("write-{}", possible.len());
        let response = request("PUT", &format!("{url}?value={value}"), None).unwrap();
        match (response.status, response.json()["outcome"].as_str()) {
            (503, Some("failed")) => return true,
            (504, Some("unknown")) => possible.push(value),
            _ => panic!("{response:?}"),
        }
        false
    });
    let read = request("GET", &url, None).unwrap();
    assert_eq!((read.status, &read.json()["outcome"]), (503, &"failed".into()));
    assert_eq!(get_once(&format!("{}/health", cluster.url(0))).status, 503);
    assert_eq!(get(&format!("{}/livez", cluster.url(0))).status, 200);
    for node in [1, 2] {
        cluster.launch(node);
        cluster.wait_ready(node);
    }
    for node in cluster.urls() {
        let mut read = None;
        wait_until("the key is read", || {
            read = Some(get(&format!("{node}/k"))).filter(|response| response.status != 503);
            read.is_some()
        });
        let read = read.unwrap();
        assert!(possible.iter().any(|value| value == read.text()), "{read:?}, {possible:?}");
    }
}
