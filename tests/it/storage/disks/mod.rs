//! Disks that have no space left, or that take a write and do not answer.

mod streams;
mod transfers;

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

use crate::support::campaign::judge;
use crate::support::load::Load;
use crate::support::{
    Cluster, Protocol, file_at, form_request, get, own_address, program, put, request, wait_until,
    write,
};

on_both_protocols! {
    a_node_without_space_refuses_changes_until_it_has_some
    a_disk_that_hangs_holds_nobody_else_up
    deletes_and_expiries_free_a_full_disk
    refreshes_go_on_while_all_disks_are_full
    refreshes_leave_space_for_deletes
    a_file_system_without_a_size_takes_private_files
}

/// The data of each node is on a disk of its own: one in memory, gone with its process.
fn on_small_disks(protocol: Protocol, nodes: usize, size: &str) -> Cluster {
    let address = own_address();
    of_file_on_small_disks(protocol, &file_at(&address, protocol, nodes), address, size)
}

fn of_file_on_small_disks(
    protocol: Protocol,
    file: &serde_json::Value,
    address: String,
    size: &str,
) -> Cluster {
    let mount = format!("mkdir -p data && mount -t tmpfs -o size={size} none data && exec \"$@\"");
    Cluster::with_command(protocol, file, address, move || {
        let mut command = crate::support::with_own_mounts();
        command.args(["sh", "-c", &mount, "sh"]).arg(program("gryadka"));
        command
    })
    .started()
}

/// Fills a node's disk, but for the space that the node needs for what is under way.
fn fill(cluster: &mut Cluster, node: usize) {
    const LEFT_BYTES: usize = 24 << 20;
    let ballast = ballast(cluster, node);
    let data = ballast.parent().expect("it is in a directory");
    let free = Command::new("stat").args(["--file-system", "--format=%a %S"]).arg(data).output();
    let free = String::from_utf8(free.expect("stat is there").stdout).expect("two numbers");
    let free = free.split_whitespace().map(|number| number.parse::<usize>().expect("a number"));
    let free_bytes: usize = free.product();
    fs::write(ballast, vec![0; free_bytes - LEFT_BYTES]).expect("there was space");
    let health = format!("{}/health", cluster.url(node));
    wait_until("a node says that its disk is full", || get(&health).json()["disk"] == "full");
}

/// A file that takes most of a node's disk.
fn ballast(cluster: &mut Cluster, node: usize) -> PathBuf {
    let process = cluster.node(node).id().expect("it runs");
    let inside = cluster.dir.path().strip_prefix("/").expect("a whole path").join("data/ballast");
    PathBuf::from(format!("/proc/{process}/root")).join(inside)
}

fn a_node_without_space_refuses_changes_until_it_has_some(protocol: Protocol) {
    crate::support::deadlines::lengthen();
    let mut cluster = on_small_disks(protocol, 3, "64m");
    let load = Load::start(&cluster, 3);
    load.wait_for_answers(100);
    let leader = cluster.leader();
    let first = leader.unwrap_or(0);
    // A leader refuses until another one leads.
    if leader.is_some() {
        load.excuse_all();
    }
    fill(&mut cluster, first);
    wait_until("another node leads", || leader.is_none() || cluster.leader() != leader);
    // A replica without space takes no entries, and so cannot read what they changed.
    let serving: Vec<usize> = (0..3).filter(|node| Some(*node) != leader).collect();
    load.expect_service(&cluster, &serving);
    load.wait_for_answers(100);
    for url in serving.iter().map(|node| cluster.url(*node)) {
        wait_until("the others are healthy", || get(&format!("{url}/health")).status == 200);
        let (alarms, none) =
            (format!("{url}/v3/maintenance/alarm"), ("application/json", &b"{}"[..]));
        wait_until("they list no alarm", || {
            let listed = request("POST", &alarms, Some(none)).unwrap();
            leader.is_none() || listed.status == 200 && listed.json()["alarms"].is_null()
        });
    }
    load.excuse_all();
    (0..3).filter(|node| *node != first).for_each(|node| fill(&mut cluster, node));
    for node in serving {
        let url = format!("{}/own", cluster.url(node));
        let mut answer = put(&url, b"v");
        wait_until("changes are refused", || {
            answer = put(&url, b"v");
            answer.status == 507
        });
        assert_eq!(answer.json()["outcome"], "failed");
        assert!(answer.text().contains("no space is left on the disk of"), "{answer:?}");
        // Leadership may pass on once more to one that was not full a moment ago.
        wait_until("reads, which need no space, go on", || {
            get(&format!("{}/readyz", cluster.url(node))).status == 200
        });
        wait_until("its health check fails", || {
            let health = get(&format!("{}/health", cluster.url(node)));
            health.status == 503 && health.text().contains("its disk is full")
        });
    }
    for node in 0..3 {
        fs::remove_file(ballast(&mut cluster, node)).expect("the ballast is there");
    }
    for node in 0..3 {
        // Keys of each of its event loops.
        let takes = |key: u8| put(&format!("{}/own{key}", cluster.url(node)), b"v").status == 204;
        wait_until("a node takes changes again", || (0..8).all(takes));
        wait_until("it is healthy", || get(&format!("{}/health", cluster.url(node))).status == 200);
    }
    load.expect_service(&cluster, &[0, 1, 2]);
    load.wait_for_answers(100);
    load.finish_and_check(&cluster);
}

#[test]
fn no_write_is_rejected_while_a_full_leader_hands_over() {
    crate::support::deadlines::lengthen();
    let mut cluster = on_small_disks(Protocol::Raft, 3, "64m");
    let leader = cluster.leader().expect("one leads");
    let url = format!("{}/key", cluster.url((leader + 1) % 3));
    // The leader learns from its periodic probes that the others have room.
    let health = format!("{}/readyz", cluster.url((leader + 2) % 3));
    wait_until("all members serve", || get(&health).status == 200);
    let (stop, stopped) = std::sync::mpsc::channel::<()>();
    let writer = std::thread::spawn(move || {
        let goes_on = || stopped.try_recv() == Err(std::sync::mpsc::TryRecvError::Empty);
        Vec::from_iter(std::iter::from_fn(|| goes_on().then(|| put(&url, b"v").status)))
    });
    fill(&mut cluster, leader);
    wait_until("another node leads", || cluster.leader().is_some_and(|it| it != leader));
    drop(stop);
    let statuses = writer.join().unwrap();
    assert!(statuses.contains(&204) && !statuses.contains(&507), "{statuses:?}");
}

fn deletes_and_expiries_free_a_full_disk(protocol: Protocol) {
    let mut cluster = on_small_disks(protocol, 1, "96m");
    let url = cluster.url(0);
    let v2 =
        |method, path: &str, form| form_request(method, &format!("{url}/v2/keys/{path}"), form);
    for key in ["one", "compared", "small/a", "small/b"] {
        write(&format!("{url}/{key}"), b"v");
    }
    (0..20).for_each(|key| _ = write(&format!("{url}/large/{key}"), &vec![7; 1_000_000]));
    assert_eq!(v2("PUT", "expiring", "value=v&ttl=2").status, 201);
    fill(&mut cluster, 0);
    let is_rejected = || put(&format!("{url}/new"), b"v").status == 507;
    assert!(is_rejected());
    wait_until("status fails for that reason", || {
        let mut status = Command::new(program("gryadkactl"));
        let output = status.args(["status", "--endpoints", &url]).output().unwrap();
        let said = String::from_utf8_lossy(&output.stderr);
        output.status.code() == Some(1) && said.contains("the disk of p1 is full")
    });

    assert_eq!(v2("DELETE", "one", "").status, 200);
    assert_eq!(v2("DELETE", "compared?prevValue=other", "").status, 412);
    assert_eq!(v2("DELETE", "compared?prevValue=v", "").status, 200);
    assert_eq!(v2("DELETE", "small?recursive=true", "").status, 200);
    wait_until("the key expires", || get(&format!("{url}/expiring")).status == 404);
    assert!(is_rejected());

    wait_until("the large keys are deleted", || {
        [200, 404].contains(&v2("DELETE", "large?recursive=true", "").status)
    });
    wait_until("writes resume", || put(&format!("{url}/new"), b"v").status == 204);
}

fn refreshes_go_on_while_all_disks_are_full(protocol: Protocol) {
    let mut cluster = on_small_disks(protocol, 3, "64m");
    let urls = cluster.urls();
    let v2 = |url: &str, form| form_request("PUT", &format!("{url}/v2/keys/lock"), form);
    for url in &urls {
        wait_until("the key is written", || v2(url, "value=holder&ttl=9000").status < 300);
    }
    (0..3).for_each(|node| fill(&mut cluster, node));
    for url in &urls {
        wait_until("changes are rejected", || put(&format!("{url}/new"), b"v").status == 507);
        for form in ["refresh=true&ttl=8000&prevValue=holder", "refresh=true&ttl=8000"] {
            wait_until("the key is refreshed", || v2(url, form).json()["node"]["ttl"] == 8000);
        }
        wait_until("a new value is rejected", || {
            let status = v2(url, "value=other&ttl=9000").status;
            assert!(status >= 500, "{status}");
            status == 507
        });
    }
}

fn refreshes_leave_space_for_deletes(protocol: Protocol) {
    let mut cluster = on_small_disks(protocol, 1, "96m");
    let url = cluster.url(0);
    let v2 = |method, key, form: &str| form_request(method, &format!("{url}/v2/keys/{key}"), form);
    write(&format!("{url}/other"), b"v");
    assert_eq!(v2("PUT", "lock", &format!("ttl=9000&value={}", "x".repeat(500_000))).status, 201);
    fill(&mut cluster, 0);
    // Each rewrites the value, and together they exceed the free space.
    let refresh = || v2("PUT", "lock", "refresh=true&ttl=9000").status;
    let refreshed = (0..80).take_while(|_| refresh() == 200).count();
    assert!(refreshed > 0);
    assert!([200, 504, 507].contains(&refresh()));
    wait_until("a key is deleted", || [200, 404].contains(&v2("DELETE", "other", "").status));
}

fn a_file_system_without_a_size_takes_private_files(protocol: Protocol) {
    let mut cluster = on_small_disks(protocol, 1, "0");
    write(&format!("{}/key", cluster.url(0)), b"v");
    let mut paths = vec![ballast(&mut cluster, 0).with_file_name("p1")];
    assert!(paths[0].join("store/manifest").exists());
    while let Some(path) = paths.pop() {
        // A temporary file may be gone.
        let Ok(metadata) = path.metadata() else { continue };
        assert_eq!(
            metadata.mode() & 0o777,
            if metadata.is_dir() { 0o700 } else { 0o600 },
            "{path:?}"
        );
        paths.extend(fs::read_dir(path).into_iter().flatten().map(|entry| entry.unwrap().path()));
    }
}

fn a_disk_that_hangs_holds_nobody_else_up(protocol: Protocol) {
    crate::support::deadlines::lengthen();
    let mut cluster = Cluster::start(protocol, 3);
    let load = Load::start(&cluster, 3);
    load.wait_for_answers(100);
    let leader = cluster.leader();
    let node = leader.unwrap_or(0);
    load.excuse_death(node, leader);
    let began = Instant::now();
    let mut strace = cluster.inject_into_syncs(node, "delay_enter=600s");
    let others = [(node + 1) % 3, (node + 2) % 3];
    for other in others {
        wait_until("the others serve", || {
            let url = format!("{}/served", cluster.url(other));
            let body = Some(("application/octet-stream", &b"v"[..]));
            request("PUT", &url, body).is_ok_and(|answer| answer.status == 204)
        });
    }
    let what = format!("{protocol:?}, a disk hangs: until both others serve");
    judge(&what, began.elapsed(), Duration::from_secs(3));
    load.expect_service(&cluster, &others);
    load.wait_for_answers(100);
    assert!(strace.is_running(), "{}", strace.log());
    strace.kill();
    load.expect_service(&cluster, &[node]);
    load.wait_for_answers(100);
    load.finish_and_check(&cluster);
}
