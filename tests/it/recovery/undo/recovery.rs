//! The follower gets past large revisions, a full disk and a step of its clock.

use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use etcd_proto::PutRequest;

use super::archive::{files, restore};
use super::{call, command, contents, follow, put, run, wait_for_archive};
use crate::support::{
    Cluster, Protocol, program, start, wait_for_log, wait_until, with_fake_wall_clock,
    with_own_mounts,
};

#[test]
fn a_revision_of_several_fragments_and_parts_is_archived_and_continued() {
    let [cluster, target] = [1; 2].map(|size| Cluster::start(Protocol::Raft, size));
    let mut follower = follow(&cluster, "");
    wait_for_archive(&cluster, 1);
    for number in 0..100 {
        put(&cluster, &format!("log{number:060000}"), "", 0);
    }
    run(&cluster, "v3 del --prefix --yes log");
    wait_for_archive(&cluster, 102);
    follower.kill();
    follower.start().unwrap();
    let periods = wait_for_archive(&cluster, put(&cluster, "a", "1", 0));
    assert!(periods.starts_with("revisions 1 to 103,"), "{periods}");
    restore(&cluster, &target, "", 0);
    assert_eq!(contents(&target), "a=1");
}

#[test]
fn changes_that_do_not_fit_are_replaced_by_a_full_backup() {
    let cluster = Cluster::start(Protocol::Raft, 1);
    let mut line = with_own_mounts();
    let script = "mkdir disk && mount -t tmpfs -o size=64k none disk && exec \"$0\" backup --follow disk --keep 1s";
    line.args(["sh", "-c", script]).arg(program("gryadkactl"));
    line.current_dir(&cluster.dir).env("GRYADKA_ENDPOINTS", cluster.url(0));
    let follower = start(line, &cluster.dir.path().join("follower.log"));
    wait_for_log(&follower, "saved");
    let value = rand::random_iter::<u8>().take(200_000).collect();
    call(&cluster, PutRequest { key: "burst".into(), value, ..Default::default() });
    let name = format!("saved disk/0002_{:012}_", put(&cluster, "burst", "over", 0));
    wait_for_log(&follower, &name);
}

#[test]
fn steps_of_the_clock_neither_stop_full_backups_nor_delete_them() {
    let cluster = Cluster::start(Protocol::Raft, 1);
    let clock = cluster.dir.path().join("clock");
    let set_clock = |offset: &str| {
        std::fs::write(clock.with_extension("new"), offset).unwrap();
        std::fs::rename(clock.with_extension("new"), &clock).unwrap();
    };
    set_clock("+0");
    let mut line = command(&cluster, "backup --follow archive --full-every 1s");
    with_fake_wall_clock(&mut line)
        .env("FAKETIME_TIMESTAMP_FILE", &clock)
        .env("FAKETIME_NO_CACHE", "1");
    let _follower = start(line, &cluster.dir.path().join("follower.log"));
    wait_until("it has backups", || files(&cluster, "backup").len() >= 2);
    for offset in ["+9d", "+0"] {
        let known = files(&cluster, "backup");
        set_clock(offset);
        wait_until("it goes on", || files(&cluster, "backup").len() >= known.len() + 2);
        assert!(known.iter().all(|file| file.exists()));
    }
}

#[test]
fn a_restore_rejects_a_clock_that_differs_from_the_members() {
    for protocol in [Protocol::Raft, Protocol::Caspaxos] {
        let cluster = Cluster::start(protocol, 1);
        let run = |line: &str, offset: &str, code: i32| {
            let mut line = command(&cluster, line.trim_end());
            let output = with_fake_wall_clock(&mut line).env("FAKETIME", offset).output().unwrap();
            assert_eq!(output.status.code(), Some(code), "{offset}: {output:?}");
            String::from_utf8_lossy(&output.stderr).into_owned()
        };
        run("put k 1", "+0", 0);
        run("backup saved", "+0", 0);
        for (more, offset) in [("", "-2h"), ("", "+10m"), ("--dry-run --bump-index 5", "-10m")] {
            let said = run(&format!("restore saved --merge keep {more}"), offset, 3);
            assert!(said.contains("clock differs from the members'"), "{said}");
        }
        for (more, offset) in [("--exact-bump 5", "-2h"), ("--bump-index 0", "+2h"), ("", "-30")] {
            run(&format!("restore saved --merge keep {more}"), offset, 0);
        }
    }
}

#[test]
fn a_follower_that_starts_under_a_wrong_clock_uses_the_clusters() {
    let cluster = Cluster::start(Protocol::Raft, 1);
    let mut known = Vec::new();
    for offset in ["-400d", "+400d", "+0"] {
        let mut line = command(&cluster, "backup --follow archive --full-every 1s");
        with_fake_wall_clock(&mut line).env("FAKETIME", offset);
        let follower = start(line, &cluster.dir.path().join("follower.log"));
        let earliest = SystemTime::now() - Duration::from_secs(3600);
        wait_until("it has backups", || files(&cluster, "backup").len() >= known.len() + 2);
        drop(follower);
        assert!(known.iter().all(|file: &PathBuf| file.exists()), "{offset}");
        known = files(&cluster, "backup");
        // A file from the future would let a restore accept a time that the archive lacks.
        let range = [earliest, SystemTime::now()]
            .map(|it| humantime::format_rfc3339_millis(it).to_string().replace(':', "-"));
        for file in known.iter().chain(&files(&cluster, "idle")) {
            let time = file.file_name().unwrap().to_str().unwrap().split('_').nth(2).unwrap();
            assert!(*range[0] <= *time && *time <= *range[1], "{offset}: {time}");
        }
    }
}
