//! An archive has the changes of v2 keys, at a cost that follows them.

use std::fs;

use serde_json::Value;

use super::archive::{files, restore};
use super::{exits, follow, has, put, run, time_between_writes, wait_for_archive};
use crate::support::{Cluster, Protocol, request, request_with, wait_until};

/// Sends a request whose parameters are all in the query.
fn write(cluster: &Cluster, method: &str, path: &str) {
    let response = request(method, &format!("{}/v2/keys/{path}", cluster.url(0)), None).unwrap();
    assert!(response.json()["errorCode"].is_null(), "{path}: {}", response.text());
}

/// The v2 lines of a backup, without what a restore changes: indices, and the seconds of a TTL.
fn v2_nodes(cluster: &Cluster) -> Vec<Value> {
    let backup = request("GET", &format!("{}/v2/admin/backup", cluster.url(0)), None).unwrap();
    let text = backup.text().to_owned();
    let node = |line: &str| {
        let mut node: Value = serde_json::from_str(line).unwrap();
        (node["createdIndex"], node["modifiedIndex"]) = (Value::Null, Value::Null);
        node["ttl"] = node["ttl"].as_u64().map(|it| it.div_ceil(1000)).into();
        node
    };
    text.lines().filter(|line| line.starts_with(r#"{"key":"#)).map(node).collect()
}

/// Waits until the archive reports a v3 write that follows all earlier writes.
fn wait_for_all(cluster: &Cluster) -> i64 {
    let revision = put(cluster, "mark", "", 0);
    wait_for_archive(cluster, revision);
    revision
}

fn assert_restores(cluster: &Cluster, options: &str, expected: &[Value]) {
    let target = Cluster::start(Protocol::Raft, 1);
    restore(cluster, &target, options, 0);
    assert_eq!(v2_nodes(&target), expected, "{options}");
}

#[test]
fn a_reported_revision_comes_with_every_earlier_v2_write() {
    let cluster = Cluster::start(Protocol::Raft, 1);
    for path in ["same?value=1", "gone?value=1", "tree/a/b?value=1", "lock?value=1&ttl=1000"] {
        write(&cluster, "PUT", path);
    }
    let mut follower = follow(&cluster, "");
    wait_for_all(&cluster);
    wait_until("the first increment is there", || !files(&cluster, "increment").is_empty());
    for (method, path) in [
        ("PUT", "_hidden?value=%FF%00"),
        ("PUT", "lock?refresh=true&ttl=5000"),
        ("PUT", "jobs?dir=true&ttl=3000"),
        ("POST", "jobs?value=first"),
        ("DELETE", "gone"),
        ("DELETE", "tree?recursive=true"),
    ] {
        write(&cluster, method, path);
    }
    let (first, early) = (wait_for_all(&cluster), v2_nodes(&cluster));
    let time = time_between_writes();
    put(&cluster, "mark", "", 0);
    write(&cluster, "PUT", "emptied/key?value=1");
    write(&cluster, "DELETE", "emptied/key");
    wait_for_all(&cluster);
    follower.kill();
    write(&cluster, "PUT", "tree?value=while-stopped");
    write(&cluster, "DELETE", "_hidden");
    follower.start().unwrap();
    wait_for_all(&cluster);
    follower.kill();

    assert_eq!(files(&cluster, "backup").len(), 1);
    assert_restores(&cluster, "", &v2_nodes(&cluster));
    assert_restores(&cluster, &format!("--at {time}"), &early);
    assert_restores(&cluster, &format!("--at {first}"), &early);

    // Neither an increment in the middle nor the last one may go missing unnoticed.
    let (increments, target) = (files(&cluster, "increment"), Cluster::start(Protocol::Raft, 1));
    for (file, error) in [(&increments[1], "are missing"), (increments.last().unwrap(), "which v2")]
    {
        let whole = fs::read(file).unwrap();
        fs::remove_file(file).unwrap();
        has(&restore(&cluster, &target, "", 2), error);
        has(&exits(&cluster, "backup --verify archive", 2), "is missing");
        fs::write(file, &whole[1..]).unwrap();
        has(&restore(&cluster, &target, "", 2), "it is damaged");
        has(&exits(&cluster, "backup --verify archive", 2), "it is damaged");
        fs::write(file, whole).unwrap();
    }
}

#[test]
fn neither_v2_writes_nor_roles_copy_the_other_keys() {
    let cluster = Cluster::start(Protocol::Raft, 1);
    for number in 0..50 {
        let value = String::from_iter((0..500).map(|_| format!("{:x}", rand::random::<u32>())));
        write(&cluster, "PUT", &format!("large/{number}?value={value}"));
        put(&cluster, &format!("large/{number}"), &value, 0);
    }
    let follower = follow(&cluster, "");
    wait_for_all(&cluster);
    for number in 0..3 {
        write(&cluster, "PUT", &format!("small?value={number}"));
        wait_for_all(&cluster);
        let (url, role) = (cluster.url(0), format!(r#"{{"name":"tenant-{number}"}}"#));
        let body = Some(("application/json", role.as_bytes()));
        request_with("POST", &format!("{url}/v3/auth/role/add"), &[], body).unwrap();
        wait_for_all(&cluster);
    }
    // The member keeps only a thousand events.
    follower.signal("STOP");
    (0..1100).for_each(|number| write(&cluster, "PUT", &format!("small?value={number}")));
    follower.signal("CONT");
    wait_for_all(&cluster);
    drop(follower);

    let sizes = |kind| files(&cluster, kind).into_iter().map(|it| it.metadata().unwrap().len());
    assert_eq!(sizes("backup").count(), 1);
    assert!(sizes("increment").sum::<u64>() < sizes("backup").sum::<u64>() / 10);
    let target = Cluster::start(Protocol::Raft, 1);
    restore(&cluster, &target, "", 0);
    assert_eq!(v2_nodes(&target), v2_nodes(&cluster));
    let saved = request("GET", &format!("{}/v2/admin/backup", target.url(0)), None).unwrap();
    assert_eq!(saved.text().matches(r#"{"v3Role":"tenant-"#).count(), 3);
}

#[test]
fn a_revert_knows_that_logins_were_turned_on_after_the_full_backup() {
    let [cluster, target] = [1; 2].map(|size| Cluster::start(Protocol::Raft, size));
    let follower = follow(&cluster, "");
    let revision = wait_for_all(&cluster);
    drop(follower);
    for (path, body) in [
        ("user/add", r#"{"name":"root","password":"tulip"}"#),
        ("user/grant", r#"{"user":"root","role":"root"}"#),
        ("enable", "{}"),
    ] {
        let url = format!("{}/v3/auth/{path}", cluster.url(0));
        request_with("POST", &url, &[], Some(("application/json", body.as_bytes()))).unwrap();
    }
    let known = files(&cluster, "increment").len();
    let mut line = super::command(&cluster, "backup --follow archive");
    line.env("GRYADKA_TOKEN", "root:tulip");
    let _follower = crate::support::start(line, &cluster.dir.path().join("root.log"));
    wait_until("the users are archived", || files(&cluster, "increment").len() > known);
    run(&cluster, "backup --verify archive");
    let archive = cluster.dir.path().join("archive");
    let line =
        format!("v3 revert --prefix mark --from {} --to {revision} --yes", archive.display());
    has(&exits(&target, &line, 2), "--allow-open");
}
