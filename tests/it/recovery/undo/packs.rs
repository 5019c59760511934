//! An archive's small files move into packs, which neither a crash nor a copy notices.

use std::ffi::OsString;
use std::fs;
use std::path::Path;
use std::process::Command;

use super::archive::{files, restore};
use super::{contents, exits, follow, has, put, run, wait_for_archive};
use crate::support::{Cluster, Protocol, require, wait_until};

/// Writes the same value to a v2 key and then to a v3 key, and waits until the archive reports it.
fn write(cluster: &Cluster, value: usize) -> i64 {
    run(cluster, &format!("put count {value}"));
    let revision = put(cluster, "count", &value.to_string(), 0);
    wait_for_archive(cluster, revision);
    revision
}

#[test]
fn neither_a_crash_nor_packing_loses_a_reported_write() {
    let cluster = Cluster::start(Protocol::Raft, 1);
    let mut follower = follow(&cluster, "--full-every 1s");
    wait_for_archive(&cluster, 1);
    let target = Cluster::start(Protocol::Raft, 1);
    for value in 0..8 {
        let revision = write(&cluster, value);
        follower.kill();
        has(&run(&cluster, "backup --verify archive"), &format!("revisions 1 to {revision},"));
        restore(&cluster, &target, "--merge replace", 0);
        assert_eq!(contents(&target), format!("count={value}"));
        assert_eq!(run(&target, "get count"), format!("{value}\n"));
        follower.start().unwrap();
    }
    wait_until("all segments are in packs", || files(&cluster, "changes").is_empty());
    follower.kill();
    restore(&cluster, &target, "--merge replace --at 2", 0);
    assert_eq!(contents(&target), "count=0");

    let pack = &files(&cluster, "pack")[0];
    fs::write(pack, &fs::read(pack).unwrap()[1..]).unwrap();
    has(&exits(&cluster, "backup --verify archive", 2), ".pack: it is damaged");
}

#[test]
fn packs_expire_and_leave_no_gap() {
    let cluster = Cluster::start(Protocol::Raft, 1);
    let mut follower = follow(&cluster, "--keep 2s --full-every 1s");
    write(&cluster, 0);
    wait_until("there is a pack", || !files(&cluster, "pack").is_empty());
    let (first, mut value) = (files(&cluster, "pack").remove(0), 0);
    wait_until("the first pack has expired", || {
        value += 1;
        write(&cluster, value);
        !first.exists()
    });
    follower.kill();
    assert_eq!(run(&cluster, "backup --verify archive").lines().count(), 1);
}

/// Copies the archive to new directories, and to one that keeps the loose files of earlier runs.
fn copy_while_packing(copy: impl Fn(&Path, &Path)) {
    let cluster = Cluster::start(Protocol::Raft, 1);
    let _follower = follow(&cluster, "--full-every 4s");
    let (target, mut value) = (Cluster::start(Protocol::Raft, 1), 0);
    wait_for_archive(&cluster, 1);
    wait_until("several packs are copied", || {
        value += 1;
        write(&cluster, value);
        let packs = files(&cluster, "pack").len();
        for name in [format!("new-{value}"), "kept".into()] {
            let place = cluster.dir.path().join(&name);
            copy(&cluster.dir.path().join("archive"), &place);
            has(&run(&cluster, &format!("backup --verify {name}")), "revisions 1 to");
            run(&target, &format!("restore {} --merge replace", place.display()));
            assert_eq!(run(&target, "get count"), format!("{value}\n"));
            assert_eq!(contents(&target), format!("count={value}"));
        }
        packs >= 5
    });
}

/// Like rclone, it lists the files before it copies them, and starts over if one has gone.
#[test]
fn a_slow_copy_is_whole_although_its_files_move_into_packs() {
    copy_while_packing(|archive, place| {
        fs::create_dir_all(place).unwrap();
        let mut is_slow = true;
        wait_until("a run misses no file", || {
            let names = fs::read_dir(archive).unwrap().map(|it| it.unwrap().file_name());
            let names = Vec::from_iter(names.filter(|it| !it.to_str().unwrap().starts_with('.')));
            if std::mem::take(&mut is_slow) {
                let is_loose = |it: &&OsString| Path::new(it).extension().unwrap() == "changes";
                let is_packed =
                    || !names.iter().filter(is_loose).any(|it| archive.join(it).exists());
                wait_until("the listed segments are packed", is_packed);
            }
            let is_missed = |it: &&OsString| fs::copy(archive.join(it), place.join(it)).is_err();
            names.iter().filter(is_missed).count() == 0
        });
    });
}

#[test]
#[ignore = "a campaign"]
fn rclone_copies_a_whole_archive_while_files_move_into_packs() {
    copy_while_packing(|archive, place| {
        let mut rclone = Command::new(require("rclone"));
        rclone.args(["copy", "--config=", "--immutable", "--exclude=.*"]).args([archive, place]);
        assert!(rclone.status().unwrap().success());
    });
}
