//! Snapshots that a disk has no space for.

use std::fs;

use serde_json::json;

use super::{ballast, fill, of_file_on_small_disks};
use crate::support::{Cluster, Protocol, file_at, get, own_address, wait_until, write};

/// Has a follower miss 40 MB, which the others purge. Returns the leader and that follower.
fn leave_behind() -> (Cluster, usize, usize) {
    crate::support::deadlines::lengthen();
    let address = own_address();
    let mut file = file_at(&address, Protocol::Raft, 3);
    file["raft"] = json!({ "snapshot_entries": 5, "keep_entries": 1, "keep_bytes": 1 << 20 });
    let mut cluster = of_file_on_small_disks(Protocol::Raft, &file, address, "400m");
    let leader = cluster.leader().expect("one leads");
    let follower = (leader + 1) % 3;
    fill(&mut cluster, follower);
    let url = cluster.url(leader);
    (0..80).for_each(|key| _ = write(&format!("{url}/{}", key % 40), &vec![key; 1_000_000]));
    (cluster, leader, follower)
}

#[test]
fn a_leader_sends_a_snapshot_again_until_the_receiver_has_space() {
    let (mut cluster, leader, follower) = leave_behind();
    cluster.wait_for_any_log("MiB are free");
    write(&format!("{}/last", cluster.url(leader)), b"v");
    fs::remove_file(ballast(&mut cluster, follower)).unwrap();
    let url = cluster.url(follower);
    wait_until("it has caught up", || get(&format!("{url}/last")).status == 200);
    cluster.wait_for_log(follower, "is installed");
    wait_until("it has the values", || get(&format!("{url}/39")).body == vec![79; 1_000_000]);
}
