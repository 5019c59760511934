//! A leader that dies, hangs or is outranked fails no write of the other members' clients.
//!
//! `tests/sim/raft/failover.rs` checks the timing, and what must not cause an election.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::thread;
use std::time::Duration;

use serde_json::json;

use crate::support::{
    Cluster, Protocol, deadlines, file_at, freeze, get, own_address, request, wait_until,
};

/// Appends to a queue through each of these nodes during `fault`. Every write must succeed, and
/// leave exactly one key.
fn write_during(cluster: &mut Cluster, nodes: &[usize], fault: impl FnOnce(&mut Cluster)) {
    let queue = format!("/v2/keys/{}", rand::random::<u64>());
    let urls = Vec::from_iter(nodes.iter().map(|node| cluster.url(*node) + &queue));
    let (is_over, written) = (AtomicBool::new(false), AtomicUsize::new(0));
    let write = |url: &str| {
        deadlines::lengthen();
        while !is_over.load(Relaxed) {
            let response = request("POST", &format!("{url}?value=v"), None).unwrap();
            assert_eq!(response.status, 201, "{}", response.text());
            written.fetch_add(1, Relaxed);
            thread::sleep(Duration::from_millis(10));
        }
    };
    thread::scope(|scope| {
        let writers = Vec::from_iter(urls.iter().map(|url| scope.spawn(|| write(url))));
        let wait_for_writes = || {
            let goal = written.load(Relaxed) + 20;
            let has_failed = || writers.iter().any(|writer| writer.is_finished());
            wait_until("writes succeed", || written.load(Relaxed) >= goal || has_failed());
        };
        let ended = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
            wait_for_writes();
            fault(cluster);
            wait_for_writes();
        }));
        is_over.store(true, Relaxed);
        ended.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
    });
    let keys = get(&urls[0]).json()["node"]["nodes"].as_array().map(Vec::len);
    assert_eq!(keys, Some(written.into_inner()));
}

fn leader_and_followers(cluster: &Cluster) -> (usize, Vec<usize>) {
    let leader = cluster.leader().expect("one leads");
    (leader, (0..cluster.size()).filter(|node| *node != leader).collect())
}

#[test]
fn a_leader_that_is_killed_or_paused_fails_no_forwarded_write() {
    deadlines::lengthen();
    let mut cluster = Cluster::start(Protocol::Raft, 3);
    let (leader, followers) = leader_and_followers(&cluster);
    write_during(&mut cluster, &followers, |cluster| cluster.kill(leader));
    let has_noticed = |node: &usize| cluster.log(*node).contains("has closed its connections");
    wait_until("a follower has noticed", || followers.iter().any(has_noticed));

    cluster.launch(leader);
    cluster.wait_ready(leader);
    let (leader, followers) = leader_and_followers(&cluster);
    write_during(&mut cluster, &followers, |cluster| freeze(cluster.node(leader)));
    // What it had received before the pause must not take effect now.
    write_during(&mut cluster, &followers, |cluster| cluster.node(leader).signal("CONT"));
}

#[test]
fn the_highest_priority_leads_until_an_operator_moves_the_leader() {
    deadlines::lengthen();
    let address = own_address();
    let mut file = file_at(&address, Protocol::Raft, 3);
    for (replica, priority) in file["replicas"].as_object_mut().unwrap().values_mut().zip([0, 1, 2])
    {
        replica["settings"] = json!({ "priority": priority });
    }
    let mut cluster = Cluster::of_file(Protocol::Raft, &file, address);
    let wait_for_leader = |cluster: &mut Cluster, node| {
        wait_until("the preferred node leads", || cluster.leader() == Some(node));
    };
    wait_for_leader(&mut cluster, 2);
    write_during(&mut cluster, &[0, 1], |cluster| {
        cluster.stop(2);
        wait_for_leader(cluster, 1);
        cluster.launch(2);
        wait_for_leader(cluster, 2);
    });
    write_during(&mut cluster, &[0, 1, 2], |cluster| {
        let url = format!("{}/v3/maintenance/transfer-leadership", cluster.url(2));
        let response = request("POST", &url, Some(("application/json", br#"{"targetID":"1"}"#)));
        assert_eq!(response.unwrap().status, 200);
    });
    assert_eq!(cluster.leader(), Some(0));
}

#[test]
fn a_leader_with_a_slow_disk_hands_over_and_fails_no_write() {
    deadlines::lengthen();
    let mut cluster = Cluster::start(Protocol::Raft, 3);
    let (slow, _) = leader_and_followers(&cluster);
    write_during(&mut cluster, &[0, 1, 2], |cluster| {
        let _strace = cluster.inject_into_syncs(slow, "delay_enter=1000000");
        cluster.wait_for_log(slow, "because its own disk takes");
        wait_until("another node leads", || cluster.leader() != Some(slow));
    });
}
