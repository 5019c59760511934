//! v3 data moves from a real etcd through imports, backups and snapshots, byte for byte.

use std::path::Path;
use std::process::Command;

use serde_json::Value;

use super::{JSON, exits, pipe, run};
use crate::recovery::clock_floor;
use crate::support::fake::Fake;
use crate::support::{Cluster, Protocol, request, require};

fn etcdctl(cluster: &Cluster, line: &str, input: &[u8]) -> String {
    let mut command = Command::new(require("etcdctl"));
    command.env("ETCDCTL_API", "3").env("ETCDCTL_ENDPOINTS", cluster.url(0));
    command.args(["--command-timeout=100s", "--dial-timeout=100s"]);
    let output = pipe(command, cluster, line, input);
    assert!(output.status.success(), "{line}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// The revision, and all keys with their attributes.
fn contents(cluster: &Cluster) -> (u64, Value) {
    let mut range: Value = etcdctl(cluster, "get --from-key  -w json", b"").parse().unwrap();
    (range["header"]["revision"].as_u64().unwrap(), range["kvs"].take())
}

fn restore(cluster: &Cluster, file: &Path, code: i32) -> String {
    std::fs::copy(file, cluster.dir.path().join("input")).unwrap();
    exits(cluster, "restore input", "", code)
}

/// Writes 42 keys, and returns two leases, of which the first has a key.
fn fill(etcd: &Cluster) -> [String; 2] {
    let grant = |()| etcdctl(etcd, "lease grant 3600", b"").split(' ').nth(1).unwrap().to_owned();
    let leases = [(); 2].map(grant);
    let puts: String =
        (0..40).map(|it| format!("put \"\\xff\\x00{it}\" \"\\xfe{it}\"\n")).collect();
    etcdctl(etcd, "txn", format!("\n{puts}put large 1\nput gone 1\n\n\n").as_bytes());
    etcdctl(etcd, "put large", &vec![1; 1_500_000]);
    etcdctl(etcd, &format!("put leased text --lease {}", leases[0]), b"");
    etcdctl(etcd, "del gone", b"");
    leases
}

#[test]
fn keys_leases_and_revisions_survive_import_backup_and_snapshot() {
    let etcd = Cluster::etcd(1);
    let leases = fill(&etcd);
    let (revision, keys) = contents(&etcd);
    let [imported, restored, last] = [1; 3].map(|size| Cluster::start(Protocol::Raft, size));
    let import = format!("import-etcd {}", etcd.host(0));
    assert_eq!(run(&imported, &format!("{import} --bump-index 0")), "42 keys written\n");
    assert!(exits(&imported, &import, "", 3).contains("not empty"));
    run(&imported, "put large v2");
    assert_eq!(run(&imported, "backup saved"), "43 keys\n");
    let mut floors = vec![clock_floor()];
    let said = restore(&restored, &imported.dir.path().join("saved"), 0);
    assert_eq!(said, format!("43 keys written\n{}", crate::recovery::width_warning()));
    etcdctl(&restored, "snapshot save saved", b"");
    let snapshot = restored.dir.path().join("saved");
    floors.push(clock_floor());
    assert_eq!(restore(&last, &snapshot, 0), "43 keys written\n");

    for (cluster, floor) in [(&imported, revision), (&restored, floors[0]), (&last, floors[1])] {
        let found = contents(cluster);
        assert!(found.0 >= floor && found.1 == keys, "at revision {}", found.0);
    }
    assert_eq!(run(&last, "get large"), "v2\n");
    for lease in leases {
        assert!(etcdctl(&last, &format!("lease timetolive {lease}"), b"").contains("TTL(3600s)"));
        etcdctl(&last, &format!("lease revoke {lease}"), b"");
    }
    assert_eq!(etcdctl(&last, "get leased", b""), "");

    let caspaxos = Cluster::start(Protocol::Caspaxos, 1);
    assert!(restore(&caspaxos, &snapshot, 3).contains("42 v3 keys"));
    assert_eq!(run(&caspaxos, "ls"), "");
}

#[test]
fn an_import_that_misses_a_write_fails() {
    let (etcd, target) = (Cluster::etcd(1), Cluster::start(Protocol::Raft, 1));
    etcdctl(&etcd, "put early 1", b"");
    // The target is asked whether it is empty once the source has been read.
    let (url, mut has_written) = (format!("{}/v3/kv/put", etcd.url(0)), false);
    let proxy = Fake::before(target.host(0), move |response| {
        let tells_if_empty = String::from_utf8_lossy(response).contains("\"empty\"");
        if tells_if_empty && !std::mem::replace(&mut has_written, true) {
            request("POST", &url, Some((JSON, br#"{"key":"bGF0ZQ=="}"#))).unwrap();
        }
        true
    });
    let import = format!("import-etcd {} --into {}", etcd.host(0), proxy.url());
    let error = exits(&target, &import, "", 3);
    assert!(error.contains("as of revision 2") && error.contains("written since"), "{error}");
}

#[test]
fn v3_clients_wait_for_a_restore() {
    let cluster = Cluster::start(Protocol::Raft, 1);
    let post = |path: &str, body: &str| {
        request("POST", &format!("{}/{path}", cluster.url(0)), Some((JSON, body.as_bytes())))
            .unwrap()
    };
    assert_eq!(post("v2/admin/restore", r#"{"run":{"start":{"after":0,"backup":1}}}"#).status, 200);
    let key = r#"{"key":"YQ=="}"#;
    for (method, body) in
        [("kv/range", key), ("kv/put", key), ("lease/grant", "{}"), ("watch", "{}")]
    {
        let response = post(&format!("v3/{method}"), body);
        assert!(
            response.status == 503 && response.text().contains("restore"),
            "{}",
            response.text()
        );
    }
    run(&cluster, "abort-restore");
    assert_eq!(contents(&cluster), (1, Value::Null));
}

#[test]
fn a_merge_revives_no_lock_and_spares_unrelated_history() {
    let cluster = Cluster::start(Protocol::Raft, 1);
    run(&cluster, "put color green");
    run(&cluster, "backup without-v3");
    let lease = etcdctl(&cluster, "lease grant 3600", b"").split(' ').nth(1).unwrap().to_owned();
    etcdctl(&cluster, &format!("put lock/a held --lease {lease}"), b"");
    etcdctl(&cluster, "put plain 1", b"");
    run(&cluster, "backup with-lock");
    etcdctl(&cluster, "del --from-key a", b"");

    run(&cluster, "restore without-v3 --merge keep");
    assert_eq!(etcdctl(&cluster, "get lock/a --rev 2", b""), "lock/a\nheld\n");
    let warnings = exits(&cluster, "restore with-lock --merge keep", "", 0);
    assert!(warnings.contains("1 v3 keys with a lease are left out"), "{warnings}");
    assert_eq!(etcdctl(&cluster, "get --from-key a", b""), "plain\n1\n");
}
