//! A time or a copy of an archive gives a state that the cluster had, or an error.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use super::archive::{files, restore};
use super::{
    contents, exits, follow, has, on_user, put, run, time_between_writes, wait_for_archive,
};
use crate::support::{Cluster, Protocol, wait_until};

fn copy_fixture(name: &str, cluster: &Cluster) {
    let target = cluster.dir.path().join("archive");
    fs::create_dir_all(&target).unwrap();
    for file in
        fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/releases").join(name))
            .unwrap()
    {
        let file = file.unwrap();
        fs::copy(file.path(), target.join(file.file_name())).unwrap();
    }
}

#[test]
fn the_time_in_a_line_of_the_history_selects_that_line() {
    let cluster = Cluster::start(Protocol::Raft, 1);
    put(&cluster, "price", "good", 0);
    time_between_writes();
    put(&cluster, "price", "bad", 0);
    let history = run(&cluster, "v3 history price");
    let time = history.split('\t').nth(1).unwrap().replace("+00:00", "Z");
    has(&run(&cluster, &format!("v3 history price --since {time}")), "good");
    let said = run(&cluster, &format!("v3 revert --prefix price --to {time} --yes"));
    has(&said, "the last change that stays is revision 2, at ");
    has(&said, "the first change that is undone is revision 3, at ");
    has(&said, ": set price");
    assert_eq!(contents(&cluster), "price=good");
}

#[test]
fn no_key_is_newer_than_the_time_and_no_time_is_after_the_archive() {
    let [cluster, target] = [1; 2].map(|size| Cluster::start(Protocol::Raft, size));
    run(&cluster, "put tree good");
    let mut follower = follow(&cluster, "--full-every 1s");
    wait_for_archive(&cluster, 1);
    let time = time_between_writes();
    run(&cluster, "put tree bad");
    let known = files(&cluster, "backup").len();
    wait_until("a backup has the mistake", || files(&cluster, "backup").len() >= known + 2);
    follower.kill();
    std::thread::sleep(std::time::Duration::from_secs(1));
    has(&restore(&cluster, &target, "--at 0s+ago", 2), "the archive ends before");
    restore(&cluster, &target, &format!("--at {time}"), 0);
    assert_eq!(run(&target, "get tree"), "good\n");
}

#[test]
fn the_second_format_is_restored_and_stays_apart_from_another_archive() {
    let target = Cluster::start(Protocol::Raft, 1);
    copy_fixture("archive-format-2", &target);
    has(&run(&target, "backup --verify archive"), "revisions 2 to 7, from");
    run(&target, "restore archive");
    assert_eq!(contents(&target), "a=2 c=1");
    copy_fixture("0.6.0/archive", &target);
    has(&exits(&target, "backup --verify archive", 2), "different histories");
    has(&exits(&target, "restore archive --merge keep", 2), "choose a time");
    has(&exits(&target, "restore archive --merge keep --at 4", 2), "several periods");
}

#[test]
fn the_third_format_is_restored() {
    let [early, late] = [1; 2].map(|size| Cluster::start(Protocol::Raft, size));
    for target in [&early, &late] {
        copy_fixture("archive-format-3", target);
    }
    has(&run(&early, "backup --verify archive"), "revisions 2 to 5, from");
    run(&early, "restore archive --at 3");
    assert_eq!(contents(&early), "a=1 b=1");
    assert_eq!([run(&early, "get tree"), run(&early, "get dir/x")], ["second\n", "1\n"]);
    assert_eq!(on_user(&early, "get", "ann")["roles"], Value::Null);
    run(&late, "restore archive");
    assert_eq!(contents(&late), "a=2 b=1 c=1");
    assert_eq!(run(&late, "get tree"), "third\n");
    has(&exits(&late, "get dir/x", 3), "does not exist");
    assert_eq!(on_user(&late, "get", "ann")["roles"], json!(["app"]));
}

#[test]
fn the_first_format_is_continued_and_checked_by_its_contents() {
    let cluster = Cluster::start(Protocol::Raft, 1);
    put(&cluster, "a", "1", 0);
    let archive = cluster.dir.path().join("archive");
    fs::create_dir(&archive).unwrap();
    fs::write(archive.join("archive.json"), r#"{"archive":1}"#).unwrap();
    run(&cluster, "backup archive/0001_000000000002_2020-01-01T00-00-00.000Z.backup");
    put(&cluster, "a", "2", 0);
    let mut follower = follow(&cluster, "");
    let periods = wait_for_archive(&cluster, 3);
    assert!(periods.starts_with("revisions 2 to 3, from 2020"), "{periods}");
    follower.kill();
    run(&cluster, "backup --verify archive");
    copy_fixture("0.6.0/archive", &cluster);
    has(&exits(&cluster, "restore archive --merge keep --at 6", 2), "different histories");
}
