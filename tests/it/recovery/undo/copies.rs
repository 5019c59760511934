//! `bin/campaign undo`: restores by time from rclone's copy of an archive, while locks are held.

use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use etcd_proto::{LeaseGrantRequest, LeaseRevokeRequest};

use super::{call, command, contents, exits, follow, has, put, run, time_between_writes};
use crate::api::redis::{ask, connect, prepare};
use crate::support::{Cluster, Process, Protocol, require, start, wait_for_log, wait_until};

/// Holds a lock with `gryadkactl lock` or `gryadkactl v3 lock`.
fn hold(cluster: &Cluster, lock: &str) -> Process {
    let mut command = command(cluster, &format!("{lock} --ttl 30s -- sh -c"));
    command.arg("echo holding; exec sleep 600");
    let log = cluster.dir.path().join(format!("{}.log", rand::random::<u64>()));
    let holder = start(command, &log);
    wait_for_log(&holder, "holding");
    holder
}

/// Copies the archive, which is being written, until the copy has the v2 key `mark` with this value.
fn copy_until(cluster: &Cluster, mark: &str) {
    run(cluster, &format!("put mark {mark}"));
    wait_until("the copy has a new full backup", || {
        sleep(Duration::from_secs(1));
        let mut rclone = Command::new(require("rclone"));
        rclone.args(["copy", "--config=", "--immutable", "--exclude=.*", "archive", "copy"]);
        let is_copied = rclone.current_dir(&cluster.dir).status().unwrap().success();
        let preview =
            command(cluster, "restore copy --merge replace --prefix mark --dry-run").output();
        is_copied && String::from_utf8_lossy(&preview.unwrap().stdout).contains("rewrite 1 ")
    });
}

/// Client A holds the locks at the good time, and B during the merge. `write` sets the keys and takes
/// the locks that only this protocol has. Returns the command that restores that time.
fn merge_under_locks(cluster: &Cluster, locks: &[&str], mut write: impl FnMut(&str)) -> String {
    let _follower = follow(cluster, "--full-every 2s");
    let hold_all = || Vec::from_iter(locks.iter().map(|lock| hold(cluster, lock)));
    let release = |holders: Vec<Process>| {
        for mut holder in holders {
            holder.signal("TERM");
            crate::support::wait_for_end(&mut holder);
        }
    };
    let holders = hold_all();
    write("A");
    copy_until(cluster, "good");
    sleep(Duration::from_secs(1));
    let time = time_between_writes();
    sleep(Duration::from_secs(1));
    release(holders);
    let holders = hold_all();
    write("B");
    copy_until(cluster, "bad");

    let claim = run(cluster, "get job");
    let restore = format!("restore {}/copy --at {time}", cluster.dir.path().display());
    has(&run(cluster, &format!("{restore} --merge replace")), "keys were left alone");
    assert_eq!(run(cluster, "get mark"), "good\n");
    assert_eq!(run(cluster, "get job"), claim);
    for lock in locks {
        exits(cluster, &format!("{lock} --wait 2s -- true"), 4);
    }
    release(holders);
    for lock in locks {
        run(cluster, &format!("{lock} --wait 10s -- true"));
    }
    restore
}

#[test]
#[ignore = "a campaign"]
fn raft_is_restored_by_time_and_no_lock_gets_two_holders() {
    let cluster = Cluster::start(Protocol::Raft, 3);
    let mut lease = None;
    let restore = merge_under_locks(&cluster, &["lock job", "v3 lock task"], |client| {
        if let Some(id) = lease {
            call(&cluster, LeaseRevokeRequest { id });
        }
        let id = *lease.insert(call(&cluster, LeaseGrantRequest { id: 0, ttl: 600 }).id);
        put(&cluster, "leader", client, id);
        put(&cluster, "setting", client, 0);
    });
    assert_eq!(contents(&cluster), "leader=B setting=A");
    let rebuilt = Cluster::start(Protocol::Raft, 1);
    run(&rebuilt, &restore);
    has(&contents(&rebuilt), "leader=A setting=A");
    assert_eq!(run(&rebuilt, "get mark"), "good\n");
}

#[test]
#[ignore = "a campaign"]
fn caspaxos_is_restored_by_time_and_no_lock_gets_two_holders() {
    let cluster = prepare(3, &[], |_, _| {}).started();
    let mut redis = connect(&cluster, 0);
    let restore = merge_under_locks(&cluster, &["lock job"], |client| {
        ask(&mut redis, "DEL lock");
        assert_eq!(ask(&mut redis, &format!("SET lock {client} NX EX 600")), "OK");
        assert_eq!(ask(&mut redis, &format!("SET setting {client}")), "OK");
    });
    let checks = ["SET lock C NX", "GET lock", "GET setting"];
    assert_eq!(checks.map(|it| ask(&mut redis, it)), ["nil", "B", "A"]);
    let rebuilt = prepare(1, &[], |_, _| {}).started();
    run(&rebuilt, &restore);
    assert_eq!(checks.map(|it| ask(&mut connect(&rebuilt, 0), it)), ["nil", "A", "A"]);
}
