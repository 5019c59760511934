//! Raft members whose stores are damaged in turn return by themselves, while clients write.
//!
//! `bin/campaign self-repair` runs it in full.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::{Duration, Instant};

use crate::support::campaign::{judge, rounds};
use crate::support::load::Load;
use crate::support::{
    Cluster, Protocol, file_at, own_address, program, shipped_timeouts, wait_until,
};

fn start(self_repair: bool) -> Cluster {
    let address = own_address();
    let mut file = file_at(&address, Protocol::Raft, 3);
    (file["raft"], file["self_repair"]) = (shipped_timeouts(), self_repair.into());
    Cluster::of_file(Protocol::Raft, &file, address)
}

fn data(cluster: &Cluster, node: usize) -> PathBuf {
    cluster.dir.path().join(format!("data/p{}", node + 1))
}

/// Changes a byte in the first frame of the oldest segment.
fn corrupt(data: &Path) {
    let files = fs::read_dir(data.join("store")).unwrap().map(|entry| entry.unwrap().path());
    let oldest = files.filter(|path| path.extension().is_some_and(|it| it == "log")).min().unwrap();
    fs::File::options().write(true).open(oldest).unwrap().write_all_at(b"\xff\xfe", 45).unwrap();
}

fn scrub(cluster: &Cluster) -> Output {
    let endpoints = cluster.urls().join(",");
    Command::new(program("gryadkactl")).args(["scrub", "--endpoints", &endpoints]).output().unwrap()
}

fn wait_for_records(cluster: &Cluster) {
    let has_record = |node| data(cluster, node).join("repair.json").exists();
    wait_until("all have recorded their cluster", || (0..3).all(has_record));
}

#[test]
fn members_are_damaged_in_turn_and_heal() {
    crate::support::deadlines::lengthen();
    let mut cluster = start(true);
    let (writers, began) = (Load::writers(&cluster).measuring_faults(), Instant::now());
    let mut times = Vec::new();
    for round in 0..rounds(4, 100) {
        let (node, copy) = (round % 3, cluster.dir.path().join("copy"));
        let data = data(&cluster, node);
        (0..3).for_each(|writer| writers.wait_for(writer, 10));
        wait_for_records(&cluster);
        writers.excuse_death(node, cluster.leader());
        let repairs =
            |cluster: &Cluster| cluster.log(node).matches("the store is repaired").count();
        if round % 4 < 3 {
            cluster.kill(node);
        }
        match round % 4 {
            0 | 3 => corrupt(&data),
            1 => fs::remove_dir_all(&data).unwrap(),
            _ => {
                assert!(
                    Command::new("cp").arg("-a").args([&data, &copy]).status().unwrap().success()
                );
                for _ in 0..2 {
                    cluster.launch(node);
                    cluster.wait_ready(node);
                    writers.wait_for(node, 10);
                    writers.excuse_death(node, cluster.leader());
                    cluster.kill(node);
                }
                fs::remove_dir_all(&data).and_then(|()| fs::rename(&copy, &data)).unwrap();
            }
        }
        let (before, damaged) = (repairs(&cluster), Instant::now());
        match round % 4 {
            3 => assert_eq!(scrub(&cluster).status.code(), Some(1)),
            _ => cluster.launch(node),
        }
        wait_until("it is repaired", || repairs(&cluster) > before);
        times.push(damaged.elapsed());
        assert!(!data.join("store/damaged-1").exists());
        writers.expect_service(&cluster, &[0, 1, 2]);
    }
    let gap = writers.longest_gap(began);
    writers.finish_and_check(&cluster);
    let output = scrub(&cluster);
    let said = String::from_utf8_lossy(&output.stdout);
    assert_eq!(said.matches("a majority has its state").count(), 3, "{output:?}");
    times.sort();
    judge("self-repair: median time to heal", times[times.len() / 2], Duration::from_secs(5));
    judge("self-repair: longest time to heal", times[times.len() - 1], Duration::from_secs(15));
    judge("self-repair: longest gap of the clients", gap, Duration::from_secs(1));
}

#[test]
fn damaged_members_wait_and_change_nothing_while_no_majority_is_intact() {
    let mut cluster = start(true);
    wait_for_records(&cluster);
    let manifest =
        |cluster: &Cluster, node| fs::read(data(cluster, node).join("store/manifest")).unwrap();
    let before = [1, 2].map(|node| {
        cluster.kill(node);
        corrupt(&data(&cluster, node));
        manifest(&cluster, node)
    });
    for node in [1, 2] {
        cluster.launch(node);
        let repair = || cluster.ask(node, "/debug").unwrap_or_default()["repair"].to_string();
        wait_until("it says why it waits", || repair().contains("waits for a quorum"));
    }
    assert_eq!([1, 2].map(|node| manifest(&cluster, node)), before);
}

#[test]
fn without_self_repair_a_scrub_only_reports() {
    let cluster = start(false);
    corrupt(&data(&cluster, 1));
    let output = scrub(&cluster);
    assert!(String::from_utf8_lossy(&output.stdout).contains("is damaged at offset"), "{output:?}");
    assert_eq!(output.status.code(), Some(1));
    assert_eq!(cluster.ask(1, "/debug").unwrap()["repair"]["scrub"]["hasFoundDamage"], true);
    assert!(!data(&cluster, 1).join("repair.json").exists());
}
