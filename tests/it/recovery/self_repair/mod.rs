//! Members whose stores are damaged in turn return by themselves, while clients write and lock.
//!
//! `bin/campaign self-repair` runs it in full.

mod changes;
mod copies;
mod mixed;
mod signals;
mod torn_tails;
mod wrong_volumes;

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::time::{Duration, Instant};

use storage::{Disk, Durability, Space, Writes};

use crate::support::campaign::{judge, rounds};
use crate::support::load::Load;
use crate::support::redis_server::RedisServer;
use crate::support::{
    Cluster, Protocol, file_at, freeze, get, move_to_redis, own_address, program, put, request,
    shipped_timeouts, wait_until,
};

fn start(protocol: Protocol, self_repair: bool) -> Cluster {
    let address = own_address();
    let mut file = file_at(&address, protocol, 3);
    file["self_repair"] = self_repair.into();
    if protocol == Protocol::Raft {
        file["raft"] = shipped_timeouts();
    }
    Cluster::of_file(protocol, &file, address)
}

/// Changes a node's deployment file, for its next start.
fn set_self_repair(cluster: &Cluster, node: usize, self_repair: bool) {
    let path = cluster.dir.path().join(format!("deployment/p{}.json", node + 1));
    let mut file: serde_json::Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    file["self_repair"] = self_repair.into();
    fs::write(path, file.to_string()).unwrap();
}

pub fn data(cluster: &Cluster, node: usize) -> PathBuf {
    cluster.dir.path().join(format!("data/p{}", node + 1))
}

/// Changes a byte in the first frame of the oldest segment.
pub fn corrupt(data: &Path) {
    let files = fs::read_dir(data.join("store")).unwrap().map(|entry| entry.unwrap().path());
    let oldest = files.filter(|path| path.extension().is_some_and(|it| it == "log")).min().unwrap();
    fs::File::options().write(true).open(oldest).unwrap().write_all_at(b"\xff\xfe", 45).unwrap();
}

fn has_set_aside(cluster: &Cluster, node: usize) -> bool {
    let entries = fs::read_dir(data(cluster, node).join("store")).into_iter().flatten().flatten();
    entries.into_iter().any(|entry| entry.path().is_dir())
}

/// Deletes the stale and forked stores that repairs have kept, as an operator does. Counts them.
fn delete_kept_stores(cluster: &Cluster, node: usize) -> usize {
    let entries = fs::read_dir(data(cluster, node).join("store")).into_iter().flatten().flatten();
    let kept =
        Vec::from_iter(entries.filter(|it| it.file_name().to_string_lossy().starts_with("kept-")));
    kept.iter().for_each(|entry| fs::remove_dir_all(entry.path()).unwrap());
    kept.len()
}

fn replace(from: &Path, to: &Path) {
    let _ = fs::remove_dir_all(to);
    assert!(Command::new("cp").arg("-a").args([from, to]).status().unwrap().success());
}

fn ctl(cluster: &Cluster, command: &str) -> Output {
    let endpoints = cluster.urls().join(",");
    Command::new(program("gryadkactl")).args([command, "--endpoints", &endpoints]).output().unwrap()
}

pub fn wait_for_records(cluster: &Cluster) {
    let has_record = |node| data(cluster, node).join("repair.json").exists();
    wait_until("all have recorded their cluster", || (0..3).all(has_record));
}

/// Waits until both others know a later generation of a running member than it has now.
fn outdate_copies(cluster: &Cluster, node: usize) {
    let state = |of: usize| match cluster.protocol {
        Protocol::Raft => cluster.ask(of, "/raft").unwrap_or_default(),
        _ => {
            let all = cluster.ask(of, "/acceptors").unwrap_or_default();
            let mut all = all.as_array().into_iter().flatten();
            let own = all.find(|it| it["id"] == format!("a{}", of + 1));
            own.map_or_default(|it| it["status"].clone())
        }
    };
    let name = format!("{}{}", if cluster.protocol == Protocol::Raft { "" } else { "a" }, node + 1);
    let mut own = None;
    wait_until("the others know a later generation", || {
        own = own.or_else(|| state(node)["generation"].as_u64());
        let known = |other| state((node + other) % 3)["knownGenerations"][&name].as_u64();
        own.is_some_and(|own| known(1).min(known(2)) > Some(own + 1))
    });
}

/// Takes a lock through one node after the other until it is told to stop.
fn lock_in_turn(name: usize, urls: &[String], holders: &AtomicUsize, stop: &AtomicBool) -> usize {
    let send = |method, url: &String, query: String| {
        request(method, &format!("{url}/v2/keys/lock?{query}"), None).map_or(0, |it| it.status)
    };
    let mut taken = 0;
    for (turn, url) in urls.iter().cycle().enumerate().take_while(|_| !stop.load(SeqCst)) {
        let value = format!("{name}-{turn}");
        let status = send("PUT", url, format!("prevExist=false&ttl=10&value={value}"));
        if status == 201 {
            assert_eq!(holders.fetch_add(1, SeqCst), 0, "the lock has two holders");
            taken += 1;
        }
        std::thread::sleep(Duration::from_millis(20));
        holders.fetch_sub(usize::from(status == 201), SeqCst);
        if status != 412 {
            let release = |url| send("DELETE", url, format!("prevValue={value}"));
            _ = urls.iter().any(|url| [200, 404, 412].contains(&release(url)));
        }
    }
    taken
}

/// Stops the lockers, also when the test fails.
struct Stop<'a>(&'a AtomicBool);

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.store(true, SeqCst);
    }
}

/// How many repairs have ended.
fn repairs(cluster: &Cluster) -> usize {
    let sign =
        if cluster.protocol == Protocol::Raft { "the store is repaired" } else { "is repaired\n" };
    (0..3).map(|node| cluster.log(node).matches(sign).count()).sum()
}

/// Damages one member after the other. `damage` returns when the member has been started again.
fn heals(
    what: &str,
    mut cluster: Cluster,
    mut damage: impl FnMut(&mut Cluster, &Load, usize, usize),
) {
    let (mut load, began) = (Load::writers(&cluster).measuring_faults(), Instant::now());
    let (urls, holders, stop) = (&cluster.urls(), &AtomicUsize::new(0), &AtomicBool::new(false));
    let (mut times, mut others_gap) = (Vec::new(), Duration::ZERO);
    std::thread::scope(|scope| {
        let lockers = [0, 1].map(|it| scope.spawn(move || lock_in_turn(it, urls, holders, stop)));
        let stop = Stop(stop);
        for round in 0..rounds(4, 100) {
            let node = round % 3;
            (0..3).for_each(|writer| load.wait_for(writer, 10));
            load.write_cold(&cluster, node);
            let (before, round_began) = (repairs(&cluster), Instant::now());
            damage(&mut cluster, &load, node, round % 4);
            let damaged = Instant::now();
            wait_until("it is repaired", || repairs(&cluster) > before);
            times.push(damaged.elapsed());
            if cluster.protocol == Protocol::Raft {
                let was_stale = round % 4 == 2;
                assert_eq!(delete_kept_stores(&cluster, node), usize::from(was_stale));
            }
            wait_until("the damaged store is deleted", || !has_set_aside(&cluster, node));
            load.expect_service(&cluster, &[0, 1, 2]);
            let gaps = [1, 2].map(|other| load.gap((node + other) % 3, round_began));
            others_gap = gaps.into_iter().fold(others_gap, Duration::max);
        }
        drop(stop);
        assert!(lockers.map(|it| it.join().unwrap()).iter().sum::<usize>() > 0);
    });
    let gap = load.longest_gap(began);
    load.finish_and_check(&cluster);
    if cluster.protocol == Protocol::Raft {
        let output = ctl(&cluster, "scrub");
        let said = String::from_utf8_lossy(&output.stdout);
        assert_eq!(said.matches("a majority has its state").count(), 3, "{output:?}");
    }
    times.sort();
    let judge = |name, figure, seconds| {
        judge(&format!("{what}: {name}"), figure, Duration::from_secs(seconds))
    };
    judge("median time to heal", times[times.len() / 2], 5);
    judge("longest time to heal", times[times.len() - 1], 15);
    judge("longest wait of a client of another node", others_gap, 1);
    judge("longest wait of a client of the damaged node", gap, 15);
}

/// Corrupts, removes or rolls back a node's directory, or corrupts it while the node runs.
fn damage_directory(cluster: &mut Cluster, load: &Load, node: usize, kind: usize) {
    let (data, copy) = (data(cluster, node), cluster.dir.path().join("copy"));
    wait_for_records(cluster);
    let kill = |cluster: &mut Cluster| {
        load.excuse_death(
            node,
            (cluster.protocol == Protocol::Raft).then(|| cluster.leader()).flatten(),
        );
        if kind < 3 {
            cluster.kill(node);
        }
    };
    kill(cluster);
    match kind {
        0 | 3 => corrupt(&data),
        1 => fs::remove_dir_all(&data).unwrap(),
        _ => {
            replace(&data, &copy);
            cluster.launch(node);
            outdate_copies(cluster, node);
            kill(cluster);
            replace(&copy, &data);
        }
    }
    match kind {
        3 => assert_eq!(ctl(cluster, "scrub").status.code(), Some(1)),
        _ => cluster.launch(node),
    }
}

#[test]
fn replicas_are_damaged_in_turn_and_heal() {
    crate::support::deadlines::lengthen();
    heals("Raft", start(Protocol::Raft, true), damage_directory);
}

#[test]
fn embedded_acceptors_are_damaged_in_turn_and_heal() {
    crate::support::deadlines::lengthen();
    heals("embedded acceptors", start(Protocol::Caspaxos, true), damage_directory);
}

#[test]
fn redis_acceptors_are_damaged_in_turn_and_heal() {
    crate::support::deadlines::lengthen();
    let address = own_address();
    let mut file = file_at(&address, Protocol::Caspaxos, 3);
    move_to_redis(&mut file, &address, 7001);
    let mut servers = [7001, 7002, 7003].map(|port| RedisServer::at(&address, port, &[]));
    let cluster = Cluster::of_file(Protocol::Caspaxos, &file, address);
    heals("Redis acceptors", cluster, |cluster, _, node, kind| {
        let server = &mut servers[node];
        let (data, copy) =
            (server.directory().join("appendonlydir"), cluster.dir.path().join("copy"));
        if kind == 0 {
            server.command("FLUSHALL");
            return;
        }
        server.kill();
        if kind == 2 {
            replace(&data, &copy);
            server.restart();
            outdate_copies(cluster, node);
            server.kill();
            replace(&copy, &data);
        } else {
            fs::remove_dir_all(data).unwrap();
        }
        server.restart();
    });
}

#[test]
fn a_repaired_acceptor_holds_the_keys_that_nobody_writes() {
    let mut cluster = start(Protocol::Caspaxos, true);
    (0..20).for_each(|key| _ = crate::support::write(&format!("{}/k{key}", cluster.url(0)), b"v"));
    cluster.kill(2);
    fs::remove_dir_all(data(&cluster, 2)).unwrap();
    cluster.launch(2);
    cluster.wait_for_any_log("a3 is repaired");
    wait_until("status succeeds", || ctl(&cluster, "status").status.success());
    let keys = || cluster.ask(0, "/acceptors")?[2]["status"]["registers"].as_u64();
    wait_until("it has all keys", || keys() >= Some(20));
}

#[test]
fn status_fails_until_an_acceptor_is_repaired() {
    let mut cluster = start(Protocol::Caspaxos, true);
    crate::support::write(&format!("{}/k", cluster.url(0)), b"v");
    wait_for_records(&cluster);
    let endpoints = cluster.urls()[..2].join(",");
    let intact = ["status", "--no-discovery", "--endpoints", &endpoints];
    let status = || Command::new(program("gryadkactl")).args(intact).output().unwrap();
    cluster.kill(2);
    wait_until("a dead third node alone does not fail it", || status().status.success());

    // Without its deployment file, the node exits in the middle of the repair instead of starting
    // again. The repair cannot begin while another node is paused.
    let [file, hidden] = ["deployment/p3.json", "hidden"].map(|name| cluster.dir.path().join(name));
    corrupt(&data(&cluster, 2));
    freeze(cluster.node(1));
    cluster.launch(2);
    wait_until("it has read the file", || cluster.ask(2, "/debug").is_some());
    fs::rename(&file, &hidden).unwrap();
    cluster.node(1).signal("CONT");
    crate::support::wait_for_end(cluster.node(2));
    (0..2).for_each(|node| cluster.wait_ready(node));
    wait_until("status fails for that reason", || {
        let output = status();
        assert_eq!(output.status.code(), Some(1), "{output:?}");
        String::from_utf8_lossy(&output.stdout).contains("acceptor a3 does not respond; start it")
    });

    fs::rename(hidden, file).unwrap();
    cluster.launch(2);
    wait_until("status succeeds", || status().status.success());
}

#[test]
fn damaged_acceptors_wait_and_change_nothing_while_no_majority_is_intact() {
    let mut cluster = start(Protocol::Caspaxos, true);
    put(&format!("{}/k", cluster.url(0)), b"v");
    wait_for_records(&cluster);
    (1..3).for_each(|node| cluster.kill(node));
    for node in [1, 2] {
        corrupt(&data(&cluster, node));
        cluster.launch(node);
    }
    let repair = || cluster.ask(0, "/debug").unwrap_or_default()["repair"].to_string();
    wait_until("it says why they wait", || repair().contains("waits for a quorum"));
    wait_until("status says so too", || {
        String::from_utf8_lossy(&ctl(&cluster, "status").stdout).contains("waits for a quorum")
    });
    assert!((1..3).all(|node| !has_set_aside(&cluster, node)));
}

#[test]
fn a_member_is_repaired_while_another_hangs() {
    let address = own_address();
    let file = file_at(&address, Protocol::Raft, 5);
    let mut cluster = Cluster::of_file(Protocol::Raft, &file, address);
    let leader = cluster.leader().unwrap();
    let [damaged, hung] = [1, 2].map(|other| (leader + other) % 5);
    crate::support::write(&format!("{}/k", cluster.url(damaged)), b"v");
    wait_until("it has a record", || data(&cluster, damaged).join("repair.json").exists());
    freeze(cluster.node(hung));
    corrupt(&data(&cluster, damaged));
    let scrub = ["scrub", "--endpoints", &cluster.url(damaged)].map(String::from);
    let output = Command::new(program("gryadkactl")).args(scrub).output().unwrap();
    assert_eq!(output.status.code(), Some(1));
    cluster.wait_for_log(damaged, "the store is repaired");
    wait_until("it has the key", || get(&format!("{}/k", cluster.url(damaged))).body == b"v");
}

#[test]
fn latent_damage_on_both_followers_is_repaired_in_turn() {
    latent_damage_is_repaired([1, 2]);
}

#[test]
fn latent_damage_on_the_leader_and_a_follower_is_repaired_in_turn() {
    latent_damage_is_repaired([0, 1]);
}

/// The damaged nodes are counted from the leader.
fn latent_damage_is_repaired(damaged: [usize; 2]) {
    let protocol = Protocol::Raft;
    crate::support::deadlines::lengthen();
    let address = own_address();
    let mut file = file_at(&address, protocol, 3);
    // The leader must stay the same.
    file["raft"] = serde_json::json!({ "election_ms": { "min": 3000, "max": 4000 } });
    let cluster = Cluster::of_file(protocol, &file, address);
    crate::support::write(&format!("{}/k", cluster.url(0)), b"v");
    wait_for_records(&cluster);
    let leader = cluster.leader().unwrap_or(0);
    let damaged = damaged.map(|other| (leader + other) % 3);
    damaged.iter().for_each(|node| corrupt(&data(&cluster, *node)));
    // The other one's damage must be found before the repair reads its data.
    let scrubbed = ["scrub", "--endpoints", &cluster.url(damaged[1])].map(String::from);
    let output = Command::new(program("gryadkactl")).args(scrubbed).output().unwrap();
    assert_eq!(output.status.code(), Some(1));
    if damaged[0] != leader {
        assert_eq!(ctl(&cluster, "scrub").status.code(), Some(1));
    }
    for node in damaged {
        cluster.wait_for_log(node, "the store is repaired");
    }
    wait_until("the key is there", || get(&format!("{}/k", cluster.url(1))).body == b"v");
}

#[test]
fn acceptors_with_latent_damage_serve_while_they_are_needed() {
    let cluster = start(Protocol::Caspaxos, true);
    crate::support::write(&format!("{}/k", cluster.url(0)), b"v");
    wait_for_records(&cluster);
    (1..3).for_each(|node| corrupt(&data(&cluster, node)));
    assert_eq!(ctl(&cluster, "scrub").status.code(), Some(1));
    for node in 1..3 {
        cluster.wait_for_log(node, "serves until intact members");
    }
    assert!((1..3).all(|node| !cluster.log(node).contains("starting again")));
    crate::support::write(&format!("{}/k", cluster.url(1)), b"w");
}

/// Removes a key from a member's state, with valid checksums.
fn diverge(cluster: &mut Cluster, node: usize, key: &str) {
    let url = format!("{}/{key}?consistency=linearizable", cluster.url(node));
    wait_until("it has applied the key", || get(&url).status == 200);
    cluster.stop(node);
    let (disk, mut writes) =
        (Disk::open(&data(cluster, node).join("store")).unwrap(), Writes::default());
    for space in disk.states().into_iter().map(Space::State) {
        let rows = disk.view().keys(space, b"", &[0xff], usize::MAX).into_iter();
        rows.filter(|row| row.ends_with(key.as_bytes())).for_each(|row| writes.remove(space, row));
    }
    assert!(!writes.is_empty());
    disk.commit(writes, Durability::Now).unwrap();
    drop(disk);
    cluster.launch(node);
    cluster.wait_ready(node);
}

#[test]
fn a_state_that_differs_is_repaired_and_without_a_majority_raises_the_alarm() {
    crate::support::deadlines::lengthen();
    let mut cluster = start(Protocol::Raft, true);
    for key in ["first", "second", "third"] {
        crate::support::write(&format!("{}/{key}", cluster.url(0)), b"v");
    }
    wait_for_records(&cluster);
    diverge(&mut cluster, 2, "first");
    // The repair may end before the log has the line, and then no further scrub fails.
    let mut has_failed = false;
    wait_until("a scrub finds it", || {
        has_failed |= ctl(&cluster, "scrub").status.code() == Some(1);
        has_failed && cluster.log(2).contains("differs")
    });
    cluster.wait_for_log(2, "the store is repaired");
    assert_eq!(delete_kept_stores(&cluster, 2), 1, "a store that can be read is kept");
    diverge(&mut cluster, 1, "second");
    diverge(&mut cluster, 2, "third");
    wait_until("a scrub raises the alarm", || {
        !ctl(&cluster, "scrub").status.success()
            && cluster.log(0).contains("raised the CORRUPT alarm")
    });
    assert!((0..3).all(|node| !has_set_aside(&cluster, node)));
}

#[test]
fn damaged_members_wait_and_change_nothing_while_no_majority_is_intact() {
    let mut cluster = start(Protocol::Raft, true);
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
    let status = || String::from_utf8(ctl(&cluster, "status").stdout).unwrap();
    wait_until("status counts them out", || status().contains("1 of 3 replicas serving"));
    let page = crate::support::browser::Browser::open(&cluster.admin_url(1));
    wait_until("the dashboard shows it", || page.content().contains("awaiting repair"));
}

#[test]
fn without_self_repair_a_scrub_only_reports() {
    let cluster = start(Protocol::Raft, false);
    corrupt(&data(&cluster, 1));
    let output = ctl(&cluster, "scrub");
    let said = String::from_utf8_lossy(&output.stdout);
    let is_damage = |line: &str| line.starts_with("p2: ") && line.contains("is damaged at offset");
    assert!(said.lines().any(is_damage), "{output:?}");
    assert_eq!(output.status.code(), Some(1));
    assert_eq!(cluster.ask(1, "/debug").unwrap()["repair"]["scrub"]["hasFoundDamage"], true);
    assert!(!data(&cluster, 1).join("repair.json").exists());
    wait_until("status fails for that reason", || {
        let output = ctl(&cluster, "status");
        assert_eq!(output.status.code(), Some(1), "{output:?}");
        String::from_utf8_lossy(&output.stderr).contains("the store of p2 is damaged")
    });
    wait_until("a container's health check passes while the node serves", || {
        let health_check =
            ["status", "--no-discovery", "--endpoints", &cluster.url(1)].map(String::from);
        Command::new(program("gryadkactl")).args(health_check).output().unwrap().status.success()
    });
}
