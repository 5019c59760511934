//! A restore into a cluster that has a history but no keys never misleads a surviving client.

use std::fs;

use etcd_proto::{LeaseGrantRequest, LeaseRevokeRequest};

use super::gate::{fail_one, kill_before};
use super::{
    all_keys, call, command, contents, follow, has, keys, on_user, put, run, try_call,
    wait_for_archive,
};
use crate::support::{Cluster, Protocol, TIMEOUT, directory, get, require};

const STAYS: &str = "the cluster's v3 history stays";
const GOES: &str = "discards the cluster's v3 history";

fn is_compacted(cluster: &Cluster, revision: i64) -> bool {
    let read = try_call(&cluster.url(0), all_keys(revision), TIMEOUT);
    read.is_err_and(|status| status.message().contains("compacted"))
}

fn has_ann(cluster: &Cluster) -> bool {
    on_user(cluster, "get", "ann")["header"].is_object()
}

fn delete_all(cluster: &Cluster) {
    run(cluster, "v3 del --prefix --yes ");
}

#[test]
fn its_own_backup_keeps_the_history_and_brings_back_users_but_no_lock() {
    let cluster = Cluster::start(Protocol::Raft, 1);
    on_user(&cluster, "add", "ann");
    put(&cluster, "a", "saved", 0);
    for (key, id) in [("lock/holder", 1), ("lock/waiter", 2)] {
        put(&cluster, key, "", call(&cluster, LeaseGrantRequest { id, ttl: 3600 }).id);
    }
    let saved = keys(&cluster, 0);
    run(&cluster, "backup saved");
    let today = put(&cluster, "today", "only copy", 0);
    for restore in ["restore saved", "restore saved --merge replace"] {
        delete_all(&cluster);
        assert!(on_user(&cluster, "delete", "ann")["header"].is_object());
        let preview = run(&cluster, &format!("{restore} --dry-run"));
        has(&preview, "would create 1,");
        has(&preview, "v3 compact current");
        assert_eq!(contents(&cluster), "");
        let output = run(&cluster, restore);
        has(&output, "2 v3 keys with a lease are left out");
        has(&output, "must create them again");
        has(&output, STAYS);
        // A waiter that found its key again would hold the lock, because no key is older than it was.
        assert_eq!(contents(&cluster), "a=saved");
        assert_eq!(has_ann(&cluster), !restore.contains("--merge"));
        assert_eq!(keys(&cluster, today)[3].value, "only copy");
        // The backup's own revision need not be in the history.
        if !is_compacted(&cluster, today - 1) {
            run(&cluster, &format!("v3 compact {today}"));
        }
    }

    // The operator says that clients have seen revisions that this history lacks.
    delete_all(&cluster);
    call(&cluster, LeaseRevokeRequest { id: 1 });
    let output = run(&cluster, "restore saved --bump-index 1000");
    has(&output, GOES);
    has(&output, "because --bump-index says");
    assert_eq!(keys(&cluster, 0), saved);
    assert!(is_compacted(&cluster, today));
}

#[test]
fn a_failed_request_for_the_cluster_id_costs_no_history() {
    let cluster = Cluster::start(Protocol::Raft, 1);
    put(&cluster, "a", "saved", 0);
    run(&cluster, "backup saved");
    let good = put(&cluster, "newer", "only copy", 0);
    for nth in 0.. {
        delete_all(&cluster);
        let has_failed =
            fail_one(&cluster, command(&cluster, "restore saved"), "GET /version", nth);
        assert_eq!(keys(&cluster, good)[1].value, "only copy", "request {nth}");
        if !has_failed {
            assert!(nth > 0 && contents(&cluster) == "a=saved");
            return;
        }
    }
}

#[test]
fn a_merge_from_another_cluster_says_that_old_watches_go_on() {
    const WARNING: &str = "a merge ends no watches";
    let [lost, rebuilt] = [1; 2].map(|size| Cluster::start(Protocol::Raft, size));
    put(&lost, "a", "saved", 0);
    run(&lost, "backup saved");
    put(&rebuilt, "test", "", 0);
    let merge = format!("restore {} --merge keep", lost.dir.path().join("saved").display());
    has(&run(&rebuilt, &merge), WARNING);
    assert!(!run(&lost, &merge).contains(WARNING));
}

#[test]
fn its_own_empty_backup_keeps_the_only_copy_of_the_keys() {
    let cluster = Cluster::start(Protocol::Raft, 1);
    let good = put(&cluster, "a", "only copy", 0);
    let _follower = follow(&cluster, "");
    wait_for_archive(&cluster, good);
    delete_all(&cluster);
    wait_for_archive(&cluster, good + 1);
    run(&cluster, "backup saved");
    for restore in ["restore saved --merge keep", "restore saved", "restore archive"] {
        assert!(!run(&cluster, restore).contains(GOES), "{restore}");
        assert_eq!(keys(&cluster, good)[0].value, "only copy");
    }
}

#[test]
fn its_own_backup_keeps_the_history_although_all_its_keys_have_changed() {
    let cluster = Cluster::start(Protocol::Raft, 1);
    put(&cluster, "a", "saved", 0);
    run(&cluster, "backup saved");
    let changed = put(&cluster, "a", "changed", 0);
    let good = put(&cluster, "new", "only copy", 0);
    run(&cluster, &format!("v3 compact {changed}"));
    delete_all(&cluster);
    run(&cluster, "restore saved --merge keep");
    assert_eq!(contents(&cluster), "a=saved");
    assert_eq!(keys(&cluster, good)[1].value, "only copy");
}

#[test]
fn a_snapshot_keeps_only_a_history_that_has_its_revision() {
    let [lost, rebuilt] = [1; 2].map(|size| Cluster::start(Protocol::Raft, size));
    put(&lost, "schema", "1", 0);
    put(&lost, "a", "saved", 0);
    let snapshot = lost.dir.path().join("saved.db");
    let mut etcdctl = std::process::Command::new(require("etcdctl"));
    etcdctl.env("ETCDCTL_API", "3").args(["--command-timeout=2m", "--endpoints", &lost.url(0)]);
    assert!(etcdctl.args(["snapshot", "save"]).arg(&snapshot).output().unwrap().status.success());
    let restore = format!("restore {}", snapshot.display());
    delete_all(&lost);
    has(&run(&lost, &restore), STAYS);

    // The same program writes the same first key into every cluster.
    put(&rebuilt, "schema", "1", 0);
    put(&rebuilt, "test", "", 0);
    run(&rebuilt, "v3 del test");
    run(&rebuilt, "v3 compact current");
    delete_all(&rebuilt);
    has(&run(&rebuilt, &restore), GOES);
    assert!(is_compacted(&rebuilt, 4));
}

#[test]
fn a_rebuilt_cluster_ends_old_watches_although_it_has_the_same_id_and_a_history() {
    let mut cluster = Cluster::start(Protocol::Raft, 1);
    let (data, copy) = (cluster.dir.path().join("data"), directory());
    cluster.kill(0);
    let mut cp = std::process::Command::new("cp");
    assert!(cp.arg("-a").arg(&data).arg(copy.path()).status().unwrap().success());
    cluster = cluster.started();
    on_user(&cluster, "add", "ann");
    put(&cluster, "a", "saved", 0);
    run(&cluster, "backup saved");
    let seen = put(&cluster, "newer", "", 0);

    for restore in ["restore saved", "restore saved --merge keep"] {
        cluster.kill(0);
        fs::remove_dir_all(&data).unwrap();
        let mut cp = std::process::Command::new("cp");
        assert!(cp.arg("-a").arg(copy.path().join("data")).arg(&data).status().unwrap().success());
        cluster = cluster.started();
        put(&cluster, "a", "test", 0);
        delete_all(&cluster);
        has(&run(&cluster, &format!("{restore} --dry-run")), GOES);
        assert!(!is_compacted(&cluster, 2));
        has(&run(&cluster, restore), "v3 history, revisions 1 to 3,");
        assert!(is_compacted(&cluster, seen + 1));
        assert_eq!(contents(&cluster), "a=saved");
        assert_eq!(has_ann(&cluster), !restore.contains("--merge"));
    }
}

#[test]
fn an_interrupted_restore_goes_on_as_it_began() {
    let [cluster, other] = [1; 2].map(|size| Cluster::start(Protocol::Raft, size));
    for source in [&cluster, &other] {
        put(source, "a", "saved", 0);
        put(source, "b", "saved", 0);
        run(source, "backup saved");
    }
    fs::copy(other.dir.path().join("saved"), cluster.dir.path().join("foreign")).unwrap();
    for (file, outcome) in [("saved", STAYS), ("foreign", GOES)] {
        delete_all(&cluster);
        kill_before(&cluster, command(&cluster, &format!("restore {file}")), "/restore/keys");
        assert!(get(&format!("{}/v2/admin/restore", cluster.url(0))).json()["unfinished"].is_u64());
        has(&run(&cluster, &format!("restore {file}")), outcome);
        assert_eq!(keys(&cluster, 0).len(), 2);
        assert_eq!(is_compacted(&cluster, 3), outcome == GOES);
    }
}
