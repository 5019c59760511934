//! `gryadkactl v3 history` and `v3 revert`.

use std::io::{BufRead, BufReader, Read};
use std::os::unix::fs::MetadataExt;
use std::process::{Command, Stdio};

use etcd_proto::request_op::Request;
use etcd_proto::{LeaseGrantRequest, LeaseRevokeRequest, PutRequest, RequestOp, TxnRequest};

use super::gate::kill_before;
use super::{call, command, contents, exits, has, keys, put, run, time_between_writes};
use crate::support::{Cluster, Protocol, require};

/// Writes good keys and then makes a mistake. Returns the revision and a time between the two.
fn make_mistake(cluster: &Cluster) -> (i64, String) {
    let [ended, live] = [1, 2].map(|id| call(cluster, LeaseGrantRequest { id, ttl: 3600 }).id);
    for key in ["/a/changed", "/a/deleted", "/b/x/1", "/b/y/1"] {
        put(cluster, key, "good", 0);
    }
    let good = put(cluster, "/a/old-lock", "held", ended);
    let time = time_between_writes();
    put(cluster, "/a/changed", "bad", 0);
    put(cluster, "/a/created", "bad", 0);
    put(cluster, "/a/new-lock", "held", live);
    call(cluster, LeaseRevokeRequest { id: ended });
    run(cluster, "v3 del /a/deleted");
    run(cluster, "v3 del --prefix --yes /b/");
    (good, time)
}

const BAD: &str = "/a/changed=bad /a/created=bad /a/new-lock=held";
const REVERTED: &str = "/a/changed=good /a/deleted=good /a/new-lock=held /b/x/1=good";
const REVERT: &str = "v3 revert --prefix /a/ --pattern /b/x/*";

#[test]
fn keys_go_back_to_a_time_and_forward_again() {
    let mut cluster = Cluster::start(Protocol::Raft, 1);
    let (good, time) = make_mistake(&cluster);
    cluster.kill(0);
    cluster = cluster.started();

    let history = run(&cluster, &format!("v3 history --prefix /a/ --since {time}"));
    has(&history, &format!("+00:00 (UTC) is revision {good}"));
    let rows = Vec::from_iter(history.lines().map(|it| Vec::from_iter(it.split('\t'))));
    let changes = rows
        .iter()
        .filter(|row| row.len() > 1)
        .map(|row| format!("{} {}", row[0], row[2..].join(" ")));
    let expected = "7 set /a/changed bad|8 set /a/created bad|9 set /a/new-lock held|\
                    10 delete /a/old-lock|11 delete /a/deleted";
    assert_eq!(Vec::from_iter(changes).join("|"), expected);
    assert!(rows[0][1][..19] >= time[..19], "{history}");
    has(&run(&cluster, &format!("v3 get /a/deleted --rev {time}")), "good\n");
    has(&run(&cluster, &format!("v3 watch /a/changed --count 1 --rev {time}")), "bad\n");

    let plan = run(&cluster, &format!("{REVERT} --to {time}"));
    has(&plan, "change\t/a/changed\ndelete\t/a/created\ncreate\t/a/deleted\ncreate\t/b/x/1\n");
    has(&plan, "skipped 2 keys that have or had a lease\nwould create 2, change 1 and delete 1");
    assert_eq!(contents(&cluster), BAD);
    has(
        &run(&cluster, &format!("{REVERT} --to {time} --yes")),
        "to undo this, revert to revision 12",
    );
    assert_eq!(contents(&cluster), REVERTED);
    has(&run(&cluster, &format!("{REVERT} --to {good} --yes")), "nothing to revert");
    run(&cluster, "backup reverted");
    run(&cluster, &format!("{REVERT} --to 12 --yes"));
    assert_eq!(contents(&cluster), BAD);
    run(&cluster, &format!("v3 revert --prefix /a/ --to {good} --deleted-only --yes"));
    assert_eq!(
        contents(&cluster),
        "/a/changed=bad /a/created=bad /a/deleted=good /a/new-lock=held"
    );

    run(&cluster, "v3 compact current");
    for when in [good.to_string(), time] {
        let error = exits(&cluster, &format!("{REVERT} --to {when} --yes"), 2);
        assert!(error.contains("the earliest time is 2") && error.contains("--from"), "{error}");
    }
    has(&exits(&cluster, &format!("{REVERT} --to 999"), 2), "does not exist");
    has(&exits(&cluster, &format!("{REVERT} --from reverted --to 1m+ago"), 2), "only revision 16");
    run(&cluster, &format!("{REVERT} --from reverted --yes"));
    assert_eq!(contents(&cluster), REVERTED);
}

#[test]
fn writes_and_deletions_after_the_mistake_are_kept() {
    let cluster = Cluster::start(Protocol::Raft, 1);
    let (good, _) = make_mistake(&cluster);
    let revert = |limit| run(&cluster, &format!("{REVERT} --to {good} --keep-after {limit} --yes"));
    revert(good + 1);
    assert_eq!(contents(&cluster), "/a/changed=good /a/created=bad /a/new-lock=held");
    revert(good + 5);
    assert_eq!(contents(&cluster), "/a/changed=good /a/deleted=good /a/new-lock=held");

    // Without the history, the changes are still reverted, but no deletion is.
    run(&cluster, "backup reverted");
    let bad = put(&cluster, "/a/changed", "bad", 0);
    run(&cluster, "v3 del /a/deleted");
    run(&cluster, "v3 compact current");
    run(&cluster, &format!("{REVERT} --from reverted --keep-after {bad} --yes"));
    assert_eq!(contents(&cluster), "/a/changed=good /a/new-lock=held");
}

#[test]
fn a_real_etcd_is_reverted_from_its_history_and_its_snapshot() {
    let etcd = Cluster::etcd(1);
    let etcdctl = |line: &str| {
        let mut command = Command::new(require("etcdctl"));
        command.env("ETCDCTL_API", "3").env("ETCDCTL_ENDPOINTS", etcd.url(0));
        command.args(["--command-timeout=100s", "--dial-timeout=100s"]).args(line.split(' '));
        assert!(command.current_dir(&etcd.dir).output().unwrap().status.success(), "{line}");
    };
    let (good, time) = make_mistake(&etcd);
    etcdctl("snapshot save bad.db");
    assert_eq!(
        run(&etcd, "v3 history /a/deleted"),
        "3\t-\tset\t/a/deleted\tgood\n11\t-\tdelete\t/a/deleted\n"
    );
    has(&exits(&etcd, &format!("{REVERT} --to {time}"), 2), "no times");
    run(&etcd, &format!("{REVERT} --to {good} --yes"));
    assert_eq!(contents(&etcd), REVERTED);

    for line in ["user add root:secret", "user grant-role root root", "auth enable"] {
        etcdctl(line);
    }
    let mut revert = command(&etcd, &format!("{REVERT} --from bad.db --yes"));
    let output = revert.env("GRYADKA_TOKEN", "root:secret").output().unwrap();
    assert!(output.status.success(), "{output:?}");
    for line in [
        "user add ann:secret",
        "role add a",
        "role grant-permission a read /a/ --prefix",
        "user grant-role ann a",
    ] {
        etcdctl(&format!("--user root:secret {line}"));
    }
    let mut history = command(&etcd, "v3 history /a/deleted");
    let output = history.env("GRYADKA_TOKEN", "ann:secret").output().unwrap();
    assert!(output.status.success(), "{output:?}");
    etcdctl("--user root:secret auth disable");
    assert_eq!(contents(&etcd), BAD);
}

#[test]
fn a_key_that_changes_during_a_revert_is_left_alone_and_listed() {
    let cluster = Cluster::start(Protocol::Raft, 1);
    let name = |number| format!("/{number:03}{}", "x".repeat(2000));
    let put_request = |number| {
        let put =
            PutRequest { key: name(number).into(), value: "old".into(), ..Default::default() };
        RequestOp { request: Some(Request::RequestPut(put)) }
    };
    call(
        &cluster,
        TxnRequest { success: (0..100).map(put_request).collect(), ..Default::default() },
    );
    run(&cluster, "v3 del --prefix --yes /");

    // The list of steps does not fit into the pipe, so the command waits before its first write.
    let mut revert = command(&cluster, "v3 revert --prefix / --to 2 --yes");
    let mut revert = revert.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    let (mut output, mut text) = (BufReader::new(revert.stdout.take().unwrap()), String::new());
    output.read_line(&mut text).unwrap();
    put(&cluster, &name(7), "newer", 0);
    output.read_to_string(&mut text).unwrap();

    assert_eq!(revert.wait().unwrap().code(), Some(4));
    assert!(text.ends_with(&format!("conflict\t{}\n99 keys reverted\n", name(7))));
    let values = keys(&cluster, 0).into_iter().map(|pair| pair.value);
    assert!(values.eq((0..100).map(|number| if number == 7 { "newer" } else { "old" })));
}

#[test]
fn one_key_is_reverted_by_its_name_and_a_key_of_another_keyspace_is_pointed_out() {
    let cluster = Cluster::start(Protocol::Raft, 1);
    let good = put(&cluster, "a*", "good", 0);
    for key in ["a*", "a*b", "ab"] {
        put(&cluster, key, "bad", 0);
    }
    run(&cluster, &format!("v3 revert a* --to {good} --yes"));
    assert_eq!(contents(&cluster), "a*=good a*b=bad ab=bad");
    has(&run(&cluster, &format!("v3 revert a* --to {good}")), "nothing to revert");
    has(&run(&cluster, "v3 revert --prefix z --to 2"), "no v3 key matches\n");
    run(&cluster, "put greeting hello");
    has(&exits(&cluster, "v3 revert greeting --to 2", 2), "a v2 key does");
    has(&run(&cluster, "v3 revert --prefix gree --to 2"), "a v2 key does");
    has(&run(&cluster, "v3 history greeting"), "a v2 key does");
}

#[test]
fn an_interrupted_revert_finishes_after_its_revision_was_compacted() {
    let cluster = Cluster::start(Protocol::Raft, 1);
    put(&cluster, "/lock", "held", call(&cluster, LeaseGrantRequest { id: 1, ttl: 3600 }).id);
    put(&cluster, "/a", "only copy", 0);
    let revert = format!("revert --prefix / --to {} --yes", put(&cluster, "/b", "good", 0));
    run(&cluster, "v3 del --prefix --yes /");
    put(&cluster, "/c", "bad", 0);
    kill_before(&cluster, command(&cluster, &revert), "only copy");
    run(&cluster, "v3 compact current");

    has(&exits(&cluster, &revert.replace("/", "/a"), 2), "has been compacted");
    has(&run(&cluster, &revert), "an unfinished revert has saved");
    assert_eq!(contents(&cluster), "/a=only copy /b=good");
    assert_eq!(std::fs::read_dir(cluster.dir.path().join("gryadka")).unwrap().count(), 0);
}

#[test]
fn an_interrupted_revert_to_a_time_finishes_after_that_time_was_compacted() {
    let cluster = Cluster::start(Protocol::Raft, 1);
    let good = put(&cluster, "/a", "only copy", 0);
    let revert = format!("revert --prefix / --to {} --yes", time_between_writes());
    run(&cluster, "v3 del /a");
    kill_before(&cluster, command(&cluster, &revert), "only copy");
    run(&cluster, "v3 compact current");

    let directory = cluster.dir.path().join("gryadka");
    let another_time = exits(&cluster, "revert --prefix / --to 1h+ago --yes", 2);
    has(&another_time, &format!("Pass --to {good} to use"));
    has(&another_time, directory.to_str().unwrap());
    assert!(!exits(&cluster, &revert.replace("/", "/a"), 2).contains("unfinished"));
    has(&run(&cluster, &format!("revert --prefix / --to {good}")), "would create 1,");
    has(&run(&cluster, &revert), "an unfinished revert has saved");
    assert_eq!(contents(&cluster), "/a=only copy");
    assert_eq!(std::fs::read_dir(directory).unwrap().count(), 0);
}

#[test]
fn a_revert_saves_its_keys_elsewhere_or_not_at_all_if_its_directory_is_unusable() {
    let cluster = Cluster::start(Protocol::Raft, 1);
    std::fs::write(cluster.dir.path().join("gryadka"), "").unwrap();
    let user = cluster.dir.path().metadata().unwrap().uid();
    let fallback = cluster.dir.path().join(format!("gryadka-{user}"));
    let revert = |to: i64| format!("revert --prefix / --to {to} --yes");
    let first = revert(put(&cluster, "/a", "only copy", 0));
    run(&cluster, "v3 del /a");
    kill_before(&cluster, command(&cluster, &first), "only copy");
    let saved = std::fs::read_dir(&fallback).unwrap().next().unwrap().unwrap().path();
    std::fs::write(saved.with_extension("partial"), "left by a killed run").unwrap();
    run(&cluster, "v3 compact current");
    has(&run(&cluster, &first), "s ago");
    assert_eq!(contents(&cluster), "/a=only copy");

    // Only an empty directory can be removed.
    std::fs::remove_dir(&fallback).unwrap();
    std::fs::write(&fallback, "").unwrap();
    let second = revert(put(&cluster, "/a", "good", 0));
    run(&cluster, "v3 del /a");
    has(&run(&cluster, &second), "warning: the keys could not be saved");
    assert_eq!(contents(&cluster), "/a=good");
}

#[test]
fn the_saved_keys_of_another_history_with_the_same_id_are_ignored() {
    let mut cluster = Cluster::start(Protocol::Raft, 1);
    let (data, copy) = (cluster.dir.path().join("data"), cluster.dir.path().join("copy"));
    cluster.kill(0);
    let mut cp = std::process::Command::new("cp");
    assert!(cp.arg("-a").arg(&data).arg(&copy).status().unwrap().success());
    cluster = cluster.started();
    let revert = format!("revert --prefix / --to {} --yes", put(&cluster, "/old", "only copy", 0));
    put(&cluster, "/old", "bad", 0);
    put(&cluster, "/old", "worse", 0);
    kill_before(&cluster, command(&cluster, &revert), "only copy");

    cluster.kill(0);
    std::fs::remove_dir_all(&data).unwrap();
    std::fs::rename(&copy, &data).unwrap();
    cluster = cluster.started();
    put(&cluster, "/new", "good", 0);
    put(&cluster, "other", "1", 0);
    run(&cluster, "v3 compact current");
    has(&exits(&cluster, &revert, 2), "it had reached revision 4");
    put(&cluster, "other", "2", 0);
    has(&exits(&cluster, &revert, 2), "key /new contradicts");
    assert_eq!(contents(&cluster), "/new=good other=2");
}

#[test]
fn the_saved_keys_of_another_history_outlast_the_same_revert_in_this_one() {
    let mut cluster = Cluster::start(Protocol::Raft, 1);
    let (data, copy) = (cluster.dir.path().join("data"), cluster.dir.path().join("copy"));
    cluster.kill(0);
    let mut cp = std::process::Command::new("cp");
    assert!(cp.arg("-a").arg(&data).arg(&copy).status().unwrap().success());
    cluster = cluster.started();
    let revert = format!("revert --prefix / --to {} --yes", put(&cluster, "/old", "only copy", 0));
    put(&cluster, "/old", "bad", 0);
    kill_before(&cluster, command(&cluster, &revert), "only copy");
    let directory = cluster.dir.path().join("gryadka");
    let saved = || {
        let files = std::fs::read_dir(&directory).unwrap();
        Vec::from_iter(files.map(|it| std::fs::read(it.unwrap().path()).unwrap()))
    };
    let before = saved();

    cluster.kill(0);
    std::fs::remove_dir_all(&data).unwrap();
    std::fs::rename(&copy, &data).unwrap();
    cluster = cluster.started();
    put(&cluster, "/new", "good", 0);
    put(&cluster, "/new", "bad", 0);
    has(&run(&cluster, &revert), "another history");
    assert_eq!(contents(&cluster), "/new=good");
    assert!(before.len() == 1 && saved() == before);
}

#[test]
fn the_backup_of_another_cluster_is_named_as_such() {
    let [cluster, other] = [1; 2].map(|size| Cluster::start(Protocol::Raft, size));
    for each in [&cluster, &other] {
        put(each, "a", "", 0);
        run(each, "backup saved");
    }
    assert!(!run(&cluster, "revert --prefix a --from saved").contains("warning"));
    let foreign = format!("revert --prefix a --from {}/saved", other.dir.path().display());
    has(&run(&cluster, &foreign), "warning: the keys come from cluster ");
}
