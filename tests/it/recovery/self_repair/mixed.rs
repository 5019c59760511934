//! Raft clusters in which only one follower has self-repair.

use super::*;
use crate::support::write;

/// Returns that follower, which gets the setting with its next start.
fn start_mixed() -> (Cluster, usize) {
    let address = own_address();
    let mut file = file_at(&address, Protocol::Raft, 3);
    file["self_repair"] = false.into();
    // The leader must stay the same.
    file["raft"] = serde_json::json!({ "election_ms": { "min": 3000, "max": 4000 } });
    let cluster = Cluster::of_file(Protocol::Raft, &file, address);
    let node = (cluster.leader().unwrap() + 1) % 3;
    set_self_repair(&cluster, node, true);
    (cluster, node)
}

fn replicate(cluster: &Cluster, node: usize, value: &[u8]) {
    write(&format!("{}/k", cluster.url((node + 1) % 3)), value);
    let key = format!("{}/k?consistency=linearizable", cluster.url(node));
    wait_until("it has the value", || request("GET", &key, None).is_ok_and(|it| it.body == value));
}

/// Zeroes the log from the middle of the first copy of a value.
fn tear(data: &Path, value: &[u8]) {
    for file in fs::read_dir(data.join("store")).unwrap() {
        let path = file.unwrap().path();
        let mut bytes = fs::read(&path).unwrap_or_default();
        if let Some(at) = bytes.windows(value.len()).position(|it| it == value) {
            bytes[at + value.len() / 2..].fill(0);
            fs::write(path, bytes).unwrap();
        }
    }
}

#[test]
fn a_leader_without_self_repair_admits_a_member_with_it() {
    let (mut cluster, node) = start_mixed();
    replicate(&cluster, node, b"v");
    cluster.kill(node);
    fs::remove_dir_all(data(&cluster, node)).unwrap();
    cluster.launch(node);
    cluster.wait_for_log(node, "the store is repaired");
    (0..3).for_each(|node| cluster.wait_ready(node));
}

#[test]
fn a_leader_without_self_repair_refills_a_torn_member_that_resumes() {
    let (mut cluster, node) = start_mixed();
    cluster.stop(node);
    cluster.launch(node);
    let counts = |cluster: &Cluster| {
        ["admitted again", "an incomplete final frame"]
            .map(|it| cluster.log(node).matches(it).count())
    };
    let mut round = 0;
    // A tail that the manifest has recorded counts as corrupt, and needs an admission.
    let what = "it resumes without an admission, and the leader warns";
    crate::support::repeat_until(what, 5, || {
        round += 1;
        let value = format!("round {round} ").repeat(300).into_bytes();
        replicate(&cluster, node, b"before");
        replicate(&cluster, node, &value);
        cluster.kill(node);
        let [admissions, tails] = counts(&cluster);
        tear(&data(&cluster, node), &value);
        cluster.launch(node);
        replicate(&cluster, node, b"after");
        assert!((0..3).all(|node| cluster.node(node).is_running()));
        let is_logged = (0..3).any(|node| cluster.log(node).contains("follower log is reverted"));
        is_logged && counts(&cluster) == [admissions, tails + 1]
    });
}
