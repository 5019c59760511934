//! Rolling restarts, upgrades and rollbacks while clients write.
//!
//! `releases/stored_data/feature_level.rs` upgrades the previous release's data without its binary.

use std::cell::Cell;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use peer::WIRE_VERSION;

use crate::support::load::Load;
use crate::support::redis_server::RedisServer;
use crate::support::{
    Cluster, Protocol, file_at, get, move_to_redis, own_address, program, put, request,
    wait_for_end, wait_until,
};

const NEWEST_LEVEL: u64 = 7;
/// Those of the previous release. Not every release adds a feature level or a wire version.
const PREVIOUS_LEVEL: u64 = 7;
const PREVIOUS_WIRE_VERSION: u64 = 16;

on_both_protocols! {
    a_rolling_restart_fails_no_request
    the_first_request_may_use_the_newest_features
}

fn a_rolling_restart_fails_no_request(protocol: Protocol) {
    crate::support::deadlines::lengthen();
    let mut cluster = Cluster::start(protocol, 3);
    let load = Load::retrying_writers(&cluster);
    for node in 0..cluster.size() {
        load.wait_for_answers(100);
        assert_eq!(level(&cluster, node), NEWEST_LEVEL, "a new cluster is at the newest level");
        cluster.stop(node);
        cluster.launch(node);
        cluster.wait_ready(node);
    }
    load.wait_for_answers(100);
    load.finish_and_check(&cluster);
}

fn the_first_request_may_use_the_newest_features(protocol: Protocol) {
    let address = own_address();
    let mut cluster = Cluster::prepare(protocol, &file_at(&address, protocol, 3), address);
    (0..3).for_each(|node| cluster.launch(node));
    let url = format!("{}/v2/keys/k?value=v&ttl=100", cluster.url(0));
    wait_until("the key is written", || {
        let Ok(response) = request("PUT", &url, None) else { return false };
        assert_ne!(response.status, 409, "{}", response.text());
        response.status < 300
    });
}

fn level(cluster: &Cluster, node: usize) -> u64 {
    let mut level = None;
    wait_until("the node shows the feature level", || {
        level = cluster.ask(node, "/v2/admin/upgrade").and_then(|it| it["featureLevel"].as_u64());
        level.is_some()
    });
    level.unwrap()
}

fn finish(cluster: &Cluster) -> Output {
    let mut command = Command::new(program("gryadkactl"));
    command.args(["upgrade", "finish", "--cluster", "cluster.json"]);
    command.current_dir(cluster.dir.path()).output().unwrap()
}

/// Where a node finds its program.
struct Programs(tempfile::TempDir);

impl Programs {
    fn of(&self, node: usize) -> PathBuf {
        self.0.path().join(node.to_string())
    }

    /// Starts a cluster whose nodes all run this program. An empty `self_repair` means the default.
    fn start(
        &self,
        program: &Path,
        protocol: Protocol,
        file: &serde_json::Value,
        address: String,
        self_repair: &str,
    ) -> Cluster {
        let next = Cell::new(0);
        let cluster = Cluster::with_command(protocol, file, address, || {
            let node = next.replace(next.get() + 1);
            self.install(node, program);
            let mut command = Command::new(self.of(node));
            command.env("GRYADKA_SELF_REPAIR", self_repair);
            command
        });
        cluster.started()
    }

    fn install(&self, node: usize, program: &Path) {
        let (path, new) = (self.of(node), self.0.path().join("new"));
        symlink(program, &new).and_then(|()| fs::rename(new, path)).expect("a link");
    }
}

#[test]
#[ignore = "bin/campaign upgrade builds the previous release and runs this"]
fn from_the_previous_release_and_back() {
    let directory = std::env::var_os("GRYADKA_BEFORE").expect("GRYADKA_BEFORE is set");
    for (protocol, on_redis) in
        [(Protocol::Caspaxos, false), (Protocol::Caspaxos, true), (Protocol::Raft, false)]
    {
        for self_repair in ["", "true", "false"] {
            println!("{protocol:?}, on Redis: {on_redis}, self-repair: {self_repair:?}");
            upgrade(&Path::new(&directory).join("gryadka"), protocol, on_redis, self_repair);
        }
    }
}

fn upgrade(previous: &Path, protocol: Protocol, on_redis: bool, self_repair: &str) {
    let programs = Programs(tempfile::tempdir().expect("a directory"));
    let address = own_address();
    let mut file = file_at(&address, protocol, 3);
    let _servers = on_redis.then(|| {
        move_to_redis(&mut file, &address, 6401);
        [6401, 6402, 6403].map(|port| RedisServer::at(&address, port, &[]))
    });
    if protocol == Protocol::Raft {
        // A member that was away needs a snapshot, often from the other release.
        file["raft"] = serde_json::json!({ "snapshot_entries": 50, "keep_entries": 5 });
    }
    let mut cluster = programs.start(previous, protocol, &file, address, self_repair);
    let load = Load::retrying_writers(&cluster);
    let wire_of = |cluster: &Cluster, node| {
        get(&format!("{}/version", cluster.url(node))).json()["wire"].take()
    };
    assert!(std::fs::read(previous).unwrap() != std::fs::read(program("gryadka")).unwrap());
    let former_level = level(&cluster, 0);
    assert_eq!(former_level, PREVIOUS_LEVEL);
    let adds_level = former_level < NEWEST_LEVEL;
    let new = (program("gryadka"), serde_json::json!(WIRE_VERSION));
    let old = (previous.into(), serde_json::json!(PREVIOUS_WIRE_VERSION));
    for (binary, wire) in [&new, &old, &new] {
        for node in 0..cluster.size() {
            cluster.stop(node);
            load.wait_for_answers(1000);
            programs.install(node, binary);
            cluster.launch(node);
            cluster.wait_ready(node);
            assert_eq!(wire_of(&cluster, node), *wire);
            if adds_level && binary != previous && node == 1 {
                assert_cannot_finish(&cluster, on_redis);
                assert_eq!(level(&cluster, 0), former_level);
            }
            load.wait_for_answers(1000);
        }
    }
    assert!(finish(&cluster).status.success());
    load.wait_for_answers(1000);
    (0..3).for_each(|node| assert_eq!(level(&cluster, node), NEWEST_LEVEL));
    load.finish_and_check(&cluster);
    let snapshots = (0..3).map(|node| cluster.log(node).matches("is installed").count());
    println!("{} snapshots installed", snapshots.sum::<usize>());

    let before = values(&cluster, 0);
    cluster.stop(0);
    programs.install(0, previous);
    cluster.launch(0);
    if !adds_level {
        cluster.wait_ready(0);
        assert_eq!(values(&cluster, 0), before, "a rollback is still possible");
    } else if on_redis {
        cluster.wait_for_log(0, "at feature level 7");
        assert_eq!(put(&format!("{}/k", cluster.url(0)), b"v").status, 503);
    } else {
        assert!(!wait_for_end(cluster.node(0)).success());
        cluster.wait_for_log(0, "format 11");
    }
    // The previous release opens the store before it rejects the stamp, which must do no harm.
    cluster.kill(0);
    programs.install(0, &program("gryadka"));
    cluster.launch(0);
    cluster.wait_ready(0);
    cluster.stop(1);
    assert_eq!(values(&cluster, 0), before);
}

/// Each release leads in turn, with the other one as the majority and as the minority.
#[test]
#[ignore = "bin/campaign upgrade builds the previous release and runs this"]
fn a_mixed_cluster_survives_transfers_kills_and_snapshots() {
    let directory = std::env::var_os("GRYADKA_BEFORE").expect("GRYADKA_BEFORE is set");
    let previous = Path::new(&directory).join("gryadka");
    for upgraded in [1, 2] {
        let programs = Programs(tempfile::tempdir().expect("a directory"));
        let address = own_address();
        let mut file = file_at(&address, Protocol::Raft, 3);
        file["raft"] = serde_json::json!({ "snapshot_entries": 50, "keep_entries": 5 });
        let mut cluster = programs.start(&previous, Protocol::Raft, &file, address, "");
        for node in 0..upgraded {
            cluster.stop(node);
            programs.install(node, &program("gryadka"));
            cluster.launch(node);
            cluster.wait_ready(node);
        }
        let load = Load::start(&cluster, 8);
        for (leader, follower) in [(0, 2), (2, 0), (1, 2), (2, 1), (0, 1), (1, 0)] {
            for to in [follower, leader, follower, leader] {
                transfer(&cluster, to);
                load.wait_for_answers(200);
            }
            // The follower misses enough entries to need the leader's snapshot.
            load.excuse_death(follower, Some(leader));
            cluster.kill(follower);
            let installed = cluster.log(follower).matches("is installed").count();
            let applied = |cluster: &Cluster| status(cluster, leader, "raftAppliedIndex");
            let goal = applied(&cluster) + 2000;
            wait_until("the log grows", || applied(&cluster) > goal);
            cluster.launch(follower);
            load.expect_service(&cluster, &[follower]);
            wait_until("it installs a snapshot", || {
                cluster.log(follower).matches("is installed").count() > installed
            });

            load.excuse_death(leader, Some(leader));
            cluster.kill(leader);
            load.wait_for_answers(200);
            cluster.launch(leader);
            load.expect_service(&cluster, &[0, 1, 2]);
        }
        load.finish_and_check(&cluster);
    }
}

/// The member with the wrong value runs each release in turn, beside one member of each.
#[test]
#[ignore = "bin/campaign upgrade builds the previous release and runs this"]
fn a_mixed_cluster_compares_its_hashes() {
    let directory = std::env::var_os("GRYADKA_BEFORE").expect("GRYADKA_BEFORE is set");
    let previous = Path::new(&directory).join("gryadka");
    for upgraded in [1, 2] {
        let programs = Programs(tempfile::tempdir().expect("a directory"));
        let address = own_address();
        let file = file_at(&address, Protocol::Raft, 3);
        let mut cluster = programs.start(&previous, Protocol::Raft, &file, address, "false");
        for node in 0..upgraded {
            cluster.stop(node);
            programs.install(node, &program("gryadka"));
            cluster.launch(node);
            cluster.wait_ready(node);
        }
        super::hashes::expect_only_true_alarms(&mut cluster, 1);
    }
}

/// A number in a member's v3 status.
fn status(cluster: &Cluster, node: usize, field: &str) -> u64 {
    let url = format!("{}/v3/maintenance/status", cluster.url(node));
    let status = request("POST", &url, Some(("application/json", b"{}"))).unwrap().json();
    status[field].as_str().expect(field).parse().unwrap()
}

/// A transfer that works takes one term. A misread vote would need another election.
fn transfer(cluster: &Cluster, to: usize) {
    let from = cluster.leader().expect("one leads");
    let term = status(cluster, from, "raftTerm");
    let url = format!("{}/v3/maintenance/transfer-leadership", cluster.url(from));
    let body = format!(r#"{{"targetID":"{}"}}"#, to + 1);
    let response = request("POST", &url, Some(("application/json", body.as_bytes()))).unwrap();
    assert_eq!(response.status, 200, "{}", response.text());
    wait_until("the successor leads", || cluster.leader() == Some(to));
    assert_eq!(status(cluster, to, "raftTerm"), term + u64::from(from != to));
}

/// What the writers have left, read through a node.
fn values(cluster: &Cluster, node: usize) -> serde_json::Value {
    let (url, mut listing) = (format!("{}/v2/keys/?sorted=true", cluster.url(node)), None);
    wait_until("the keys are listed", || {
        listing = Some(get(&url)).filter(|response| response.status == 200);
        listing.is_some()
    });
    let nodes = listing.unwrap().json()["node"]["nodes"].take();
    assert_eq!(nodes.as_array().map(Vec::len), Some(cluster.size()), "{nodes}");
    nodes
}

/// The third node still runs the previous release.
fn assert_cannot_finish(cluster: &Cluster, on_redis: bool) {
    assert_eq!(finish(cluster).status.code(), Some(3));
    // A node checks the members itself. It does not know other proposers.
    if !on_redis {
        let body = Some(("application/json", &br#"{"featureLevel":7}"#[..]));
        let response =
            request("POST", &format!("{}/v2/admin/upgrade", cluster.url(0)), body).unwrap();
        assert!(
            response.status == 409 && response.text().contains("upgrade it first"),
            "{response:?}"
        );
    }
}
