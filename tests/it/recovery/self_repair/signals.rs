//! What nodes report while a store does not count, and stores that fail only for a while.

use std::assert_matches;
use std::fs;
use std::process::Command;

use super::{data, outdate_copies, replace, start, wait_for_records};
use crate::support::load::Load;
use crate::support::redis_server::RedisServer;
use crate::support::{
    Cluster, Protocol, file_at, freeze, get, move_to_redis, own_address, program, request,
    wait_until, write,
};

fn status(cluster: &Cluster, arguments: &[&str]) -> (bool, String) {
    let mut command = Command::new(program("gryadkactl"));
    let output = command.arg("status").args(arguments).current_dir(&cluster.dir).output().unwrap();
    (output.status.success(), String::from_utf8(output.stdout).unwrap())
}

#[test]
fn a_node_whose_acceptor_is_lost_serves_but_is_not_ready() {
    let mut cluster = start(Protocol::Caspaxos, false);
    let url = cluster.url(2);
    let ready = || request("GET", &format!("{url}/readyz"), None).unwrap();
    wait_until("it is ready", || ready().status == 200);
    cluster.kill(2);
    fs::remove_dir_all(data(&cluster, 2)).unwrap();
    cluster.launch(2);
    cluster.wait_ready(2);
    wait_until("both give the reason", || {
        let (ready, (passes, said)) =
            (ready(), status(&cluster, &["--endpoints", &url, "--no-discovery"]));
        assert!(ready.status == 503 && !passes, "{ready:?}: {said}");
        [ready.text(), &said].iter().all(|text| text.contains("acceptor a3 has lost its data"))
    });
}

#[test]
fn a_node_is_not_ready_until_the_running_peers_reach_its_acceptor() {
    let mut cluster = start(Protocol::Caspaxos, false);
    let (url, path) =
        (format!("{}/readyz", cluster.url(2)), cluster.dir.path().join("deployment/p3.json"));
    let file = fs::read_to_string(&path).unwrap();
    let mut moved: serde_json::Value = serde_json::from_str(&file).unwrap();
    moved["listen"]["peer"] = format!("{}:8199", cluster.address).into();
    cluster.kill(2);
    fs::write(&path, moved.to_string()).unwrap();
    cluster.launch(2);
    cluster.wait_ready(2);
    wait_until("it gives the reason", || {
        let ready = get(&url);
        assert_eq!(ready.status, 503);
        ready.text().contains("cannot reach it yet")
    });
    [0, 2].into_iter().for_each(|node| cluster.kill(node));
    fs::write(&path, file).unwrap();
    cluster.launch(2);
    wait_until("it is ready beside a dead peer", || {
        request("GET", &url, None).is_ok_and(|it| it.status == 200)
    });
}

#[test]
fn a_node_that_cannot_call_out_keeps_no_other_unready() {
    let mut cluster = start(Protocol::Caspaxos, false);
    let path = |node: usize| cluster.dir.path().join(format!("deployment/p{}.json", node + 1));
    // The first two nodes move, and the third never hears where.
    for (node, other) in [(0, 1), (1, 0)] {
        let mut file: serde_json::Value =
            serde_json::from_slice(&fs::read(path(node)).unwrap()).unwrap();
        file["listen"]["peer"] = format!("{}:819{node}", cluster.address).into();
        file["peers"][format!("p{}", other + 1)] =
            format!("http://{}:819{other}", cluster.address).into();
        fs::write(path(node), file.to_string()).unwrap();
    }
    (0..2).for_each(|node| cluster.kill(node));
    (0..2).for_each(|node| cluster.launch(node));
    for url in &cluster.urls()[..2] {
        wait_until("it is ready", || {
            let Ok(ready) = request("GET", &format!("{url}/readyz"), None) else { return false };
            ready.status == 200
        });
    }
}

#[test]
fn status_names_a_dead_redis_acceptor_without_admin_listeners() {
    let address = own_address();
    let mut file = file_at(&address, Protocol::Caspaxos, 3);
    move_to_redis(&mut file, &address, 7001);
    for node in file["nodes"].as_object_mut().unwrap().values_mut() {
        node["listen"].as_object_mut().unwrap().remove("admin");
    }
    let mut servers = [7001, 7002, 7003].map(|port| RedisServer::at(&address, port, &[]));
    let cluster = Cluster::of_file(Protocol::Caspaxos, &file, address);
    servers[0].kill();
    wait_until("it is named", || {
        status(&cluster, &["--cluster", "cluster.json"]).1.contains("acceptor a1: ")
    });
}

#[test]
fn status_says_that_a_repair_waits_for_its_safety_copy() {
    const WAITS: &str = "the repair of acceptor a1 waits until its safety copy is saved";
    let mut cluster = start(Protocol::Caspaxos, true);
    let (old, url) = (cluster.dir.path().join("old"), cluster.url(1));
    write(&format!("{url}/k"), b"v");
    let writers = Load::writers(&cluster);
    // An empty store is not wiped, so its repair does not wait for a copy.
    wait_until("the acceptor holds a key", || {
        let acceptors = cluster.ask(0, "/acceptors").unwrap_or_default();
        let mut acceptors = acceptors.as_array().into_iter().flatten();
        acceptors.any(|it| it["id"] == "a1" && it["status"]["registers"].as_u64() > Some(0))
    });
    freeze(cluster.node(0));
    replace(&data(&cluster, 0), &old);
    cluster.node(0).signal("CONT");
    outdate_copies(&cluster, 0);
    drop(writers);
    cluster.kill(0);
    replace(&old, &data(&cluster, 0));
    let obstacle = data(&cluster, 0).join("safety-copies");
    fs::write(&obstacle, "").unwrap();
    cluster.launch(0);

    let targets = [&["--cluster", "cluster.json"][..], &["--endpoints", &url, "--no-discovery"]];
    for target in targets {
        wait_until("status gives the reason", || {
            let (passes, said) = status(&cluster, target);
            // The check of one endpoint passes, because that node serves.
            passes == (target[0] == "--endpoints")
                && said.contains(WAITS)
                && !said.contains("is being repaired, and holds")
        });
    }
    fs::remove_file(obstacle).unwrap();
    for target in targets {
        wait_until("it is repaired", || {
            let (passes, said) = status(&cluster, target);
            passes && !said.contains(WAITS)
        });
    }
}

on_both_protocols!(members_return_to_stores_that_can_be_read_again);

fn members_return_to_stores_that_can_be_read_again(protocol: Protocol) {
    let mut cluster = start(protocol, true);
    write(&format!("{}/k", cluster.url(0)), b"v");
    wait_for_records(&cluster);
    (0..3).for_each(|node| cluster.kill(node));
    let manifests = [0, 1, 2].map(|node| data(&cluster, node).join("store/manifest"));
    manifests.iter().for_each(|path| fs::rename(path, path.with_file_name("../away")).unwrap());
    (0..3).for_each(|node| cluster.launch(node));
    for node in 0..3 {
        cluster.wait_for_log(node, "waits for a");
        let store = fs::File::open(data(&cluster, node).join("store")).unwrap();
        assert_matches!(store.try_lock(), Err(fs::TryLockError::WouldBlock), "it is not locked");
    }
    manifests.iter().for_each(|path| fs::rename(path.with_file_name("../away"), path).unwrap());
    (0..3).for_each(|node| cluster.wait_ready(node));
    assert_eq!(get(&format!("{}/k", cluster.url(0))).text(), "v");
}
