//! A member that was away for so long that the others have purged what it
//! misses catches up by a snapshot, while clients go on writing, however often
//! it is killed meanwhile: at the end all members hold the same.
//!
//! `bin/campaign snapshot-catch-up` runs it in full.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::support::campaign::rounds;
use crate::support::{Cluster, Process, freeze, wait_until, wrk};

/// How long anything here may take, on a slow machine and in the full form.
const TIMEOUT: Duration = Duration::from_secs(240);

/// Waits for a condition, and looks often: what it waits for may be short.
fn wait_closely(what: &str, mut is_met: impl FnMut() -> bool) {
    let began = Instant::now();
    while !is_met() {
        assert!(began.elapsed() < TIMEOUT, "waited {TIMEOUT:?} in vain until {what}");
        std::thread::sleep(Duration::from_millis(1));
    }
}

fn log_index(cluster: &Cluster, node: usize, name: &str) -> u64 {
    let state = cluster.ask(node, "/raft");
    state.and_then(|state| state["log"][name].as_u64()).unwrap_or(0)
}

/// What a member logs while it catches up.
const MOMENTS: [&str; 3] = ["receiving a snapshot", "installing the snapshot", INSTALLED];
const INSTALLED: &str = "is installed";

/// The member that falls behind.
struct Straggler {
    node: usize,
    /// How much of its log was read in earlier lives.
    log_read: usize,
}

impl Straggler {
    fn has_said(&self, cluster: &Cluster, words: &str) -> bool {
        cluster.log(self.node)[self.log_read..].contains(words)
    }

    /// Starts it and waits until it has come to a moment of its catching up, or beyond it.
    fn launch_until(&self, cluster: &mut Cluster, moment: &str) {
        cluster.launch(self.node);
        wait_closely(moment, || self.has_said(cluster, moment));
    }

    /// Waits until both others, either of which may lead, have purged the entries after `applied`.
    /// A leader keeps them for about half a minute, so single writes replace the load meanwhile.
    fn wait_for_purge(&self, cluster: &Cluster, load: &Process, applied: u64) {
        let others = [1, 2].map(|step| (self.node + step) % 3);
        freeze(load);
        wait_until("what it misses is purged", || {
            crate::support::write(&format!("{}/k0", cluster.url(others[0])), b"v");
            others.iter().all(|node| log_index(cluster, *node, "purgedIndex") > applied)
        });
        load.signal("CONT");
    }

    /// kill -9, at once; it has applied no more than the other's log holds.
    fn kill(&mut self, cluster: &mut Cluster, other: usize) -> u64 {
        cluster.kill(self.node);
        self.log_read = cluster.log(self.node).len();
        log_index(cluster, other, "lastIndex")
    }
}

#[test]
fn a_member_that_is_far_behind_catches_up_by_a_snapshot_and_survives_kills() {
    let commands = rounds(10_000, 100_000);
    // Under this load an entry holds thirty commands or so.
    let entries = commands / 32;
    let kills = rounds(MOMENTS.len(), 20);
    let settings = json!({ "snapshot_entries": entries / 5, "keep_entries": entries / 100 + 1 });
    let mut cluster = Cluster::replicas(settings);
    let leader = cluster.leader().expect("one leads");
    let mut straggler = Straggler { node: (leader + 1) % 3, log_read: 0 };
    let mut applied = straggler.kill(&mut cluster, leader);
    let load = wrk(&cluster, leader, "1h", 30_000);
    let changes = || cluster.ask(leader, "/raft").and_then(|state| state["changes"].as_u64());
    wait_until("the others are far ahead", || changes().is_some_and(|done| done >= commands));
    for kill in 0..kills {
        let moment = MOMENTS[kill % MOMENTS.len()];
        straggler.wait_for_purge(&cluster, &load, applied);
        straggler.launch_until(&mut cluster, moment);
        applied = straggler.kill(&mut cluster, leader);
        println!("killed at {moment:?}, before entry {applied}");
    }
    straggler.wait_for_purge(&cluster, &load, applied);
    let began = Instant::now();
    straggler.launch_until(&mut cluster, INSTALLED);
    cluster.wait_ready(straggler.node);
    println!("caught up under load {:.1?} after its start", began.elapsed());
    drop(load);
    assert_same_state(&cluster);
}

/// Writes five keys in turn, many times more than they hold in the end.
fn overwrite(cluster: &Cluster, node: usize) {
    for write in 0..60 {
        let url = format!("{}/k{}", cluster.url(node), write % 5);
        crate::support::write(&url, &[b'v'; 20_000]);
    }
}

/// Snapshots after some of these writes; what is kept behind them is bounded in bytes
/// alone.
fn small_snapshots() -> Value {
    json!({ "snapshot_bytes": 200_000, "keep_bytes": 50_000 })
}

#[test]
fn a_member_that_lacks_more_bytes_than_are_kept_gets_a_snapshot() {
    let mut cluster = Cluster::replicas(small_snapshots());
    let leader = cluster.leader().expect("one leads");
    let mut straggler = Straggler { node: (leader + 1) % 3, log_read: 0 };
    let applied = straggler.kill(&mut cluster, leader);
    overwrite(&cluster, leader);
    wait_until("what it misses is purged", || log_index(&cluster, leader, "purgedIndex") > applied);
    straggler.launch_until(&mut cluster, INSTALLED);
    cluster.wait_ready(straggler.node);
    assert_same_state(&cluster);
}

#[test]
fn a_member_of_a_large_store_gets_only_the_entries_that_it_missed() {
    let mut cluster = Cluster::replicas(small_snapshots());
    let leader = cluster.leader().expect("one leads");
    for key in 0..20 {
        crate::support::write(&format!("{}/large{key}", cluster.url(leader)), &[b'v'; 500_000]);
    }
    assert_same_state(&cluster);
    let mut straggler = Straggler { node: (leader + 1) % 3, log_read: 0 };
    straggler.kill(&mut cluster, leader);
    overwrite(&cluster, leader);
    let applied = log_index(&cluster, leader, "lastIndex");
    cluster.launch(straggler.node);
    cluster.wait_ready(straggler.node);
    assert_same_state(&cluster);
    assert!(!straggler.has_said(&cluster, "snapshot"), "{}", cluster.log(straggler.node));
    wait_until("the entries go once nobody needs them", || {
        overwrite(&cluster, leader);
        log_index(&cluster, leader, "purgedIndex") > applied
    });
}

fn assert_same_state(cluster: &Cluster) {
    let hashes =
        || -> Option<Vec<Value>> { (0..3).map(|node| cluster.ask(node, "/raft/hash")).collect() };
    let mut last = Vec::new();
    wait_until("all have applied the same", || {
        last = hashes().expect("all run");
        last.iter().all(|hash| hash["appliedIndex"] == last[0]["appliedIndex"])
    });
    println!("{}", last[0]);
    assert!(last.iter().all(|hash| hash == &last[0]), "{last:#?}");
}
