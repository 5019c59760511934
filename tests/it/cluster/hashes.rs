//! Members compare hashes of their data, which finds a difference that has valid checksums.

use std::process::Command;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};
use storage::{Disk, Durability, Space, Writes};

use crate::recovery::self_repair::data;
use crate::support::{Cluster, Protocol, file_at, own_address, program, request, wait_until};

fn call(cluster: &Cluster, node: usize, method: &str, body: &Value) -> Value {
    let (url, body) = (format!("{}/v3/{method}", cluster.url(node)), body.to_string());
    let mut response = None;
    wait_until(method, || {
        response = request("POST", &url, Some(("application/json", body.as_bytes()))).ok();
        response.as_ref().is_some_and(|it| it.status == 200)
    });
    response.unwrap().json()
}

/// Each member's hash of all writes so far.
fn hashes(cluster: &Cluster) -> [Value; 3] {
    [0, 1, 2].map(|node| {
        call(cluster, node, "kv/range", &json!({ "key": "AA==" }));
        call(cluster, node, "maintenance/hashkv", &json!({}))["hash"].take()
    })
}

/// What `gryadkactl scrub` prints, and whether it has succeeded.
fn scrub(cluster: &Cluster) -> (String, bool) {
    let mut command = Command::new(program("gryadkactl"));
    command.args(["scrub", "--cluster", "cluster.json"]).current_dir(cluster.dir.path());
    let output = command.output().unwrap();
    (String::from_utf8(output.stdout).unwrap(), output.status.success())
}

/// Needs three Raft members without self-repair. They must agree until a value of `victim` changes.
pub fn expect_only_true_alarms(cluster: &mut Cluster, victim: usize) {
    let key = |number: u32| BASE64_STANDARD.encode(format!("key-{}", number * 7 % 20));
    for number in 0..60 {
        let put = json!({ "key": key(number), "value": BASE64_STANDARD.encode("intact") });
        let written = call(cluster, 0, "kv/put", &put);
        if number == 10 {
            call(cluster, 0, "kv/deleterange", &json!({ "key": key(0), "range_end": key(2) }));
        } else if number == 30 {
            let compaction = json!({ "revision": written["header"]["revision"] });
            call(cluster, 0, "kv/compaction", &compaction);
        }
    }
    let [hash, others @ ..] = hashes(cluster);
    assert!(hash.is_u64() && others.iter().all(|other| *other == hash), "{hash} {others:?}");
    let (report, is_intact) = scrub(cluster);
    assert!(is_intact, "{report}");

    cluster.stop(victim);
    let disk = Disk::open(&data(cluster, victim).join("store")).unwrap();
    let (space, history) = (Space::State(disk.states()[0]), mvcc::HISTORY_ROWS);
    let row = disk.view().keys(space, history.start, history.end, usize::MAX).pop().unwrap();
    let mut writes = Writes::default();
    writes.put(space, row, "forged");
    disk.commit(writes, Durability::Now).unwrap();
    drop(disk);
    cluster.launch(victim);
    cluster.wait_ready(victim);

    let differs = hashes(cluster).map(|it| it != hash);
    assert_eq!(differs, [0, 1, 2].map(|node| node == victim));
    let (report, is_intact) = scrub(cluster);
    let blamed = Vec::from_iter(report.lines().filter(|it| it.contains("no majority has")));
    assert!(!is_intact && blamed.len() == 1, "{report}");
    assert!(blamed[0].starts_with(&format!("p{}", victim + 1)), "{report}");
}

#[test]
fn a_scrub_finds_only_the_member_with_another_value() {
    let address = own_address();
    let mut file = file_at(&address, Protocol::Raft, 3);
    file["self_repair"] = false.into();
    expect_only_true_alarms(&mut Cluster::of_file(Protocol::Raft, &file, address), 1);
}
