//! A restore that discards the history first saves the keys that only the history has.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::process::Command;
use std::sync::{Arc, Once};

use etcd_proto::{DeleteRangeRequest, LeaseGrantRequest, PutRequest};

use super::gate::{kill_before, relay};
use super::{call, command, contents, exits, follow, has, put, run, try_call, wait_for_archive};
use crate::support::{Cluster, Protocol, TIMEOUT, get, program, request, start, wait_until};

const DELETE_ALL: &str = "v3 del --prefix --yes ";
const LINES: &str = r#"{"v3Key":"a","value":"old","createRevision":2,"modRevision":2,"version":1}"#;
const RESTORE: &str = "restore --lines lines";

fn cluster_with_lines() -> Cluster {
    let cluster = Cluster::start(Protocol::Raft, 1);
    fs::write(cluster.dir.path().join("lines"), LINES).unwrap();
    cluster
}

/// Only revision 2 has the key `b`.
fn emptied_cluster() -> Cluster {
    let cluster = cluster_with_lines();
    put(&cluster, "b", "new", 0);
    run(&cluster, DELETE_ALL);
    cluster
}

fn stderr_of(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stderr).unwrap()
}

/// Gives a shell the commands that a restore has printed. Its variable names another address.
fn run_printed(cluster: &Cluster, output: &str) {
    for line in output.lines().filter_map(|line| line.strip_prefix("  gryadkactl ")) {
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("\"$0\" {line}")]).arg(program("gryadkactl"));
        shell.env("GRYADKA_ENDPOINTS", format!("{}:1", cluster.address));
        stderr_of(shell.env("GRYADKA_TIMEOUT", "2m"));
    }
}

#[test]
fn the_printed_commands_bring_back_the_newer_keys_after_each_kind_of_file() {
    let mut cluster = cluster_with_lines();
    let revision = put(&cluster, "a", "old", 0);
    let follower = follow(&cluster, "");
    wait_for_archive(&cluster, revision);
    drop(follower);
    run(&cluster, "backup saved");
    run(&cluster, "export-etcd saved.db");
    let round = |cluster: &Cluster, file: &str| {
        put(cluster, "compacted", file, 0);
        run(cluster, "v3 compact current");
        put(cluster, "deleted-first", file, 0);
        run(cluster, "v3 del deleted-first");
        run(cluster, "v3 del a");
        put(cluster, "a", file, 0);
        put(cluster, "lock", "", call(cluster, LeaseGrantRequest { id: 0, ttl: 3600 }).id);
        run(cluster, DELETE_ALL);
        let mut restore = command(cluster, &format!("restore {file}"));
        let output =
            stderr_of(restore.stdin(File::open(cluster.dir.path().join("saved")).unwrap()));
        assert_eq!(contents(cluster), "a=old", "{file}");
        run_printed(cluster, &output);
        assert_eq!(contents(cluster), format!("a={file} compacted={file} deleted-first={file}"));
    };
    for file in ["saved", "archive", "saved.db", "--lines lines", "saved --bump-index 9000000000"] {
        round(&cluster, file);
    }
    cluster.kill(0);
    run(&cluster, "recover deployment/p1.json --yes-i-lose");
    cluster = cluster.started();
    for file in ["saved", "archive --merge keep", "-"] {
        round(&cluster, file);
    }
}

#[test]
fn a_restore_writes_nothing_until_a_directory_takes_the_keys() {
    let cluster = emptied_cluster();
    let directory = cluster.dir.path();
    let fallback = directory.join(format!("gryadka-{}", directory.metadata().unwrap().uid()));
    fs::write(directory.join("gryadka"), "").unwrap();
    fs::write(&fallback, "").unwrap();
    let status = || get(&format!("{}/v2/admin/restore", cluster.url(0))).json();
    let before = status();
    has(&run(&cluster, &format!("{RESTORE} --dry-run")), "would first be saved");
    has(&exits(&cluster, RESTORE, 1), "could not be saved");
    assert_eq!(status(), before);

    let state = directory.join("Ann's state");
    let mut restore = command(&cluster, RESTORE);
    run_printed(
        &cluster,
        &stderr_of(restore.env("XDG_STATE_HOME", &state).env("TMPDIR", fallback)),
    );
    assert_eq!(contents(&cluster), "a=old b=new");
    let file = fs::read_dir(state.join("gryadka")).unwrap().next().unwrap().unwrap();
    assert_eq!(file.metadata().unwrap().mode() & 0o777, 0o600);

    // It needs no directory if the history stays, or if there is none.
    run(&cluster, "backup saved");
    run(&cluster, DELETE_ALL);
    has(&run(&cluster, "restore saved"), "`gryadkactl revert` still finds them");
    run(&cluster, DELETE_ALL);
    run(&cluster, "v3 compact current");
    run(&cluster, RESTORE);
}

#[test]
fn a_killed_restore_overwrites_no_saved_keys_and_names_them_when_it_resumes() {
    let cluster = emptied_cluster();
    let later = put(&cluster, "c", "new", 0);
    run(&cluster, DELETE_ALL);
    kill_before(&cluster, command(&cluster, RESTORE), "POST /v2/admin/restore");
    run(&cluster, &format!("v3 compact {later}"));
    kill_before(&cluster, command(&cluster, RESTORE), "/restore/keys");
    run_printed(&cluster, &run(&cluster, RESTORE));
    assert_eq!(contents(&cluster), "a=old b=new c=new");
}

#[test]
fn a_key_that_is_deleted_just_before_clients_are_held_off_is_saved_too() {
    let cluster = emptied_cluster();
    let (url, once) = (cluster.url(0), Arc::new(Once::new()));
    let mut restore = command(&cluster, RESTORE);
    relay(&cluster, &mut restore, "POST /v2/admin/restore", move |_| {
        once.call_once(|| {
            let put = PutRequest { key: "c".into(), value: "late".into(), ..<_>::default() };
            try_call(&url, put, TIMEOUT).unwrap();
            let delete = DeleteRangeRequest { key: "c".into(), ..<_>::default() };
            try_call(&url, delete, TIMEOUT).unwrap();
        });
        false
    });
    run_printed(&cluster, &stderr_of(&mut restore));
    assert_eq!(contents(&cluster), "a=old b=new c=late");
}

#[test]
fn a_deletion_of_several_fragments_is_saved_whole() {
    let cluster = emptied_cluster();
    for number in 0..6 {
        put(&cluster, &format!("large/{number}"), &"x".repeat(900_000), 0);
    }
    run(&cluster, DELETE_ALL);
    run_printed(&cluster, &run(&cluster, RESTORE));
    assert_eq!(run(&cluster, "v3 ls large/").lines().count(), 6);
}

#[test]
fn a_used_cluster_that_awaits_a_restore_serves_only_its_history() {
    let mut cluster = emptied_cluster();
    cluster.kill(0);
    let mut node = Command::new(program("gryadka"));
    node.args(["--await-restore", "deployment/p1.json"]).current_dir(&cluster.dir);
    let _node = start(node, &cluster.dir.path().join("awaiting.log"));
    let url = format!("{}/v2/admin/restore", cluster.url(0));
    wait_until("it responds", || request("GET", &url, None).is_ok_and(|it| it.status == 200));
    let read = etcd_proto::RangeRequest { key: "b".into(), ..<_>::default() };
    has(try_call(&cluster.url(0), read, TIMEOUT).unwrap_err().message(), "a restore is awaited");
    run_printed(&cluster, &run(&cluster, RESTORE));
    assert_eq!(contents(&cluster), "a=old b=new");
}

#[test]
fn a_restore_that_was_killed_as_its_hold_began_saves_the_keys_again() {
    let cluster = emptied_cluster();
    kill_before(&cluster, command(&cluster, RESTORE), "rename");
    fs::remove_dir_all(cluster.dir.path().join("gryadka")).unwrap();
    run_printed(&cluster, &run(&cluster, RESTORE));
    assert_eq!(contents(&cluster), "a=old b=new");
}
