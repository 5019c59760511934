//! CASPaxos resumes from copies of all volumes that were taken at different moments.

use std::cell::RefCell;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::wrong_volumes::safety_copies;
use super::{data, outdate_copies, replace, start};
use crate::support::load::Load;
use crate::support::redis_server::RedisServer;
use crate::support::{
    Cluster, Protocol, file_at, freeze, get, move_to_redis, own_address, request, require,
    wait_until,
};

/// Sets a key of the v2 API, and returns its modified index.
fn set(cluster: &Cluster, key: &str) -> u64 {
    let (url, mut index) = (format!("{}/v2/keys/{key}?value=kept", cluster.url(0)), None);
    wait_until("a write succeeds", || {
        index = request("PUT", &url, None)
            .ok()
            .and_then(|it| it.json()["node"]["modifiedIndex"].as_u64());
        index.is_some()
    });
    index.unwrap()
}

/// `copy` copies an acceptor's volume, and `restore` stops all and puts the copies back.
fn resumes(
    cluster: &mut Cluster,
    copy: impl Fn(&mut Cluster, usize),
    restore: impl FnOnce(&mut Cluster),
) {
    set(cluster, "precious");
    let writers = Load::writers(cluster);
    for node in 0..3 {
        copy(cluster, node);
        outdate_copies(cluster, node);
    }
    let token = set(cluster, "token");
    drop(writers);
    restore(cluster);
    let is_ready = |node| {
        request("GET", &format!("{}/readyz", cluster.url(node)), None)
            .is_ok_and(|it| it.status == 200)
    };
    wait_until("all are ready", || (0..3).all(is_ready));
    assert!(set(cluster, "token") > token);
    cluster.wait_for_any_log("have come back from copies");
    assert!((0..3).all(|node| !cluster.log(node).contains("acceptors shrink")));
    cluster.kill(2);
    set(cluster, "token");
    assert!(get(&format!("{}/v2/keys/precious", cluster.url(0))).text().contains("kept"));
}

fn volume(cluster: &Cluster, node: usize) -> PathBuf {
    cluster.dir.path().join(format!("volume{node}"))
}

#[test]
fn embedded_acceptors_resume_although_the_newest_copy_starts_last() {
    let copy = |cluster: &mut Cluster, node| {
        freeze(cluster.node(node));
        replace(&data(cluster, node), &volume(cluster, node));
        cluster.node(node).signal("CONT");
    };
    resumes(&mut start(Protocol::Caspaxos, true), copy, |cluster| {
        (0..3).for_each(|node| cluster.kill(node));
        (0..3).for_each(|node| replace(&volume(cluster, node), &data(cluster, node)));
        (0..2).for_each(|node| cluster.launch(node));
        cluster.wait_for_log(1, "an old copy");
        cluster.launch(2);
    });
}

#[test]
fn redis_acceptors_resume_beside_proposers_that_keep_running_and_can_go_back() {
    let address = own_address();
    let mut file = file_at(&address, Protocol::Caspaxos, 3);
    move_to_redis(&mut file, &address, 7001);
    let servers = RefCell::new([7001, 7002, 7003].map(|port| RedisServer::at(&address, port, &[])));
    let files = |server: &RedisServer| server.directory().join("appendonlydir");
    let copy = |cluster: &mut Cluster, node: usize| {
        let server = &mut servers.borrow_mut()[node];
        server.kill();
        replace(&files(server), &volume(cluster, node));
        server.restart();
    };
    let mut cluster = Cluster::of_file(Protocol::Caspaxos, &file, address);
    resumes(&mut cluster, copy, |cluster| {
        let servers = &mut *servers.borrow_mut();
        servers.iter_mut().for_each(RedisServer::kill);
        for (node, server) in servers.iter_mut().enumerate() {
            replace(&volume(cluster, node), &files(server));
            server.restart();
        }
    });
    (0..2).for_each(|node| cluster.kill(node));
    for (at, server) in servers.borrow().iter().enumerate() {
        let acceptor = format!("a{}", at + 1);
        let copy = (0..3).find_map(|node| safety_copies(&cluster, node, &acceptor).pop()).unwrap();
        load(server, &copy.join("commands.resp"));
    }
    fs::remove_file(data(&cluster, 0).join("configuration.json")).unwrap();
    cluster.launch(0);
    cluster.wait_ready(0);
    let read = |key| get(&format!("{}/v2/keys/{key}", cluster.url(0))).status;
    assert_eq!(["precious", "token"].map(read), [200, 404]);
}

/// Replaces a server's data with a safety copy, as the manual says.
fn load(server: &RedisServer, commands: &Path) {
    server.command("FLUSHDB");
    let address = server.address();
    let mut client = Command::new(require("redis-cli"));
    client.args(["-h", &address.host, "-p", &address.port.to_string(), "--pipe"]);
    let output = client.stdin(fs::File::open(commands).unwrap()).output().unwrap();
    assert!(output.status.success(), "{output:?}");
}
