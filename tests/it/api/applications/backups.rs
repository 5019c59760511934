//! TTLs and explicit directories in backups, `ls` and `del`.

use std::fs;
use std::path::Path;

use serde_json::Value;

use super::{command, output, run};
use crate::recovery::width_warning;
use crate::support::fake::{Behaviour, Fake};
use crate::support::{Cluster, Protocol, form_request, program};

/// Names with their TTLs in hours. The fixture of release 0.2.0 has the same contents.
const TREE: [&str; 5] = ["d/empty/", "d/lease 1", "d/plain", "session/ 2", "session/a"];
const FLATTENED: [&str; 3] = ["d/lease 1", "d/plain", "session/a 2"];

fn put(cluster: &Cluster, name: &str, form: &str) {
    let response = form_request("PUT", &format!("{}/v2/keys/{name}", cluster.url(0)), form);
    assert_eq!(response.status, 201, "{response:?}");
}

fn contents(cluster: &Cluster) -> Vec<String> {
    let describe = |line: &str| {
        let entry: Value = line.parse().unwrap();
        let slash = if entry["dir"] == true { "/" } else { "" };
        let hours = entry["ttl"].as_u64().map(|ttl| format!(" {}", (ttl + 1800) / 3600));
        format!("{}{slash}{}", entry["key"].as_str().unwrap(), hours.unwrap_or_default())
    };
    run(cluster, "ls -w json").lines().map(describe).collect()
}

/// Returns the warnings.
fn restore(cluster: &Cluster, options: &str, file: &Path) -> String {
    let line = format!("restore --etcd {} {options}", cluster.host(0));
    let output = command(cluster, line.trim()).arg(file).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    crate::support::without_cluster_name(&String::from_utf8(output.stderr).unwrap())
}

fn saved(cluster: &Cluster) -> String {
    let file = fs::File::open(cluster.dir.path().join("saved")).unwrap();
    String::from_utf8(zstd::decode_all(file).unwrap()).unwrap()
}

#[test]
fn ttls_and_directories_move_between_all_servers() {
    let (etcd, raft) = (Cluster::etcd(1), Cluster::start(Protocol::Raft, 1));
    let file = |cluster: &Cluster| cluster.dir.path().join("saved");
    put(&etcd, "d/plain", "value=1");
    run(&etcd, &format!("backup --etcd {} saved", etcd.host(0)));
    assert!(saved(&etcd).starts_with("{\"backup\":1,"));
    put(&etcd, "d/lease", "value=2&ttl=3600");
    put(&etcd, "d/empty", "dir=true");
    put(&etcd, "session", "dir=true&ttl=7200");
    put(&etcd, "session/a", "value=3");
    assert_eq!(run(&etcd, &format!("backup --etcd {} saved", etcd.host(0))), "3 keys\n");
    assert!(saved(&etcd).starts_with("{\"backup\":2,"));

    assert_eq!(restore(&raft, "", &file(&etcd)), width_warning());
    assert_eq!(contents(&raft), TREE);
    assert_eq!(run(&raft, "backup saved"), "3 keys\n");
    for cluster in [&etcd, &raft] {
        assert_eq!(run(cluster, "del d --recursive --yes"), "2 keys deleted\n");
        assert_eq!(run(cluster, "ls"), "session/\nsession/a\n");
        run(cluster, "del / --recursive --yes");
        assert_eq!(run(cluster, "ls"), "");
    }
    restore(&etcd, "", &file(&raft));
    assert_eq!(contents(&etcd), TREE);

    let mut caspaxos = Cluster::start(Protocol::Caspaxos, 1);
    let warnings = restore(&caspaxos, "", &file(&raft));
    assert!(warnings.contains("1 empty directories") && warnings.contains("1 directory TTLs"));
    assert_eq!(contents(&caspaxos), FLATTENED);
    run(&caspaxos, "backup saved");
    // A leftover directory does not make a cluster non-empty.
    put(&raft, "d", "dir=true");
    restore(&raft, "", &file(&caspaxos));
    assert_eq!(contents(&raft), FLATTENED);
    caspaxos.stop(0);
    assert!(run(&caspaxos, "log dump data/p1/store").contains("\"2\" with TTL "));
}

#[test]
fn a_backup_of_release_0_2_0_restores_without_expiring_other_keys() {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/releases/0.2.0/ttl.backup");
    let raft = Cluster::start(Protocol::Raft, 1);
    assert_eq!(restore(&raft, "", &file), width_warning());
    assert_eq!(contents(&raft), TREE);
    assert_eq!(run(&raft, "get d/lease"), "2\n");
    run(&raft, "del session --recursive --yes");
    put(&raft, "session/other", "value=4");
    assert!(restore(&raft, "--merge replace", &file).contains("\"session\" is not restored"));
    assert_eq!(contents(&raft)[3..], ["session/a 2", "session/other"]);

    run(&raft, "put d namesake");
    run(&raft, "del d --recursive --yes");
    assert_eq!(run(&raft, "get d"), "namesake\n");
    assert!(!run(&raft, "ls").contains("d/empty"));
}

#[test]
fn values_that_etcd_may_have_altered_are_reported() {
    let etcd = Cluster::etcd(1);
    put(&etcd, "photo", "value=%FF");
    put(&etcd, "text", "value=exact");
    let backup = output(&etcd, &format!("backup --etcd {} saved", etcd.host(0)));
    assert!(String::from_utf8_lossy(&backup.stderr).contains("\"photo\" may not be read exactly"));
    assert_eq!(saved(&etcd).matches("\"lossy\":true").count(), 1);
    let warnings = restore(&etcd, "--merge keep", &etcd.dir.path().join("saved"));
    assert!(warnings.contains("1 keys were saved with U+FFFD"), "{warnings}");
}

#[test]
fn a_restore_that_would_drop_a_ttl_writes_nothing() {
    let body = r#"{"gryadka":"0.10.0","protocol":"raft","featureLevel":1,"node":{"dir":true}}"#;
    let level_1 = Fake::on_a_thread(|_| Behaviour::Answer(200, body.into()));
    let file = tempfile::NamedTempFile::new().unwrap();
    for (fields, code) in [("\"ttl\":9", 3), ("\"ttl\":0", 2), ("\"dir\":true", 2)] {
        fs::write(&file, format!(r#"{{"key":"k","value":"v",{fields}}}"#)).unwrap();
        let mut restore = std::process::Command::new(program("gryadkactl"));
        restore.args(["restore", "--lines", "--etcd", level_1.url()]).arg(file.path());
        let output = restore.output().unwrap();
        assert_eq!(output.status.code(), Some(code), "{output:?}");
    }
    assert_eq!(level_1.writes(), [""; 0]);
}
