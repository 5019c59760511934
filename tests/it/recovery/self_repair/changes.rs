//! Repairs amid changes of the members, and restores of all volumes from copies taken under load.
//!
//! No deployment file is updated when another member moves, so all of them are soon out of date.

use std::fs;
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::time::Duration;

use serde_json::{Value, json};

use super::{Stop, ctl, damage_directory, data, has_set_aside, lock_in_turn, repairs, replace};
use crate::support::campaign::rounds;
use crate::support::load::Load;
use crate::support::{
    Cluster, Process, Protocol, file_at, freeze, get, own_address, program, request, start,
    wait_until, write,
};

/// The rounds between two restores: a repair beside a fourth member, a move, and two more repairs.
const ERA: usize = 4;

on_both_protocols!(members_change_and_volumes_are_restored);

fn members_change_and_volumes_are_restored(protocol: Protocol) {
    crate::support::deadlines::lengthen();
    let address = own_address();
    let mut file = file_at(&address, protocol, 3);
    if protocol == Protocol::Caspaxos {
        file["nodes"]["p4"] = json!({ "listen": { "peer": format!("{address}:8104") } });
        file["acceptors"]["a4"] = json!({ "node": "p4", "storage": { "embedded": {} } });
    }
    let mut cluster = Cluster::of_file(protocol, &file, address);
    for era in 0..rounds(1, 200 / (ERA + 1)) {
        write(&format!("{}/era{era}", cluster.url(0)), b"v");
        under_load(&mut cluster, |cluster, load| {
            for round in 0..rounds(2, ERA) {
                let (node, kind) = ((era + round) % 3, (era + round) % 4);
                match round {
                    0 => with_fourth_member(cluster, era, |it| heal(it, load, node, kind)),
                    1 => move_member(cluster, load, node),
                    _ => heal(cluster, load, node, kind),
                }
            }
            load.excuse_all();
            copy_volumes(cluster, era);
        });
        restore_volumes(&mut cluster);
        let is_kept = |node, era| get(&format!("{}/era{era}", cluster.url(node))).status == 200;
        assert!((0..=era).all(|era| is_kept(era % 3, era)), "an older key is lost");
    }
    under_load(&mut cluster, |cluster, load| heal(cluster, load, 2, 1));
}

#[test]
fn a_member_returns_although_it_knows_the_addresses_of_none_of_its_peers() {
    let mut cluster = super::start(Protocol::Raft, true);
    let (load, copy) = (Load::writers(&cluster), cluster.dir.path().join("copy"));
    super::wait_for_records(&cluster);
    load.excuse_all();
    cluster.kill(0);
    replace(&data(&cluster, 0), &copy);
    cluster.launch(0);
    super::outdate_copies(&cluster, 0);
    [1, 2].into_iter().for_each(|node| move_member(&mut cluster, &load, node));
    heal(&mut cluster, &load, 0, 1);
    load.finish_and_check(&cluster);
    // Without writes, nobody has a new generation to announce.
    let before = repairs(&cluster);
    cluster.kill(0);
    replace(&copy, &data(&cluster, 0));
    cluster.launch(0);
    wait_until("the copy is repaired", || repairs(&cluster) > before);
}

/// Checks the history of the writers, and that the lock has one holder.
fn under_load(cluster: &mut Cluster, work: impl FnOnce(&mut Cluster, &Load)) {
    // The latest copy has later values of these keys than the others, which must not come back.
    for key in ["writer0", "writer1", "writer2", "lock"] {
        let url = format!("{}/v2/keys/{key}", cluster.url(0));
        write(&format!("{}/{key}", cluster.url(0)), b"restored");
        let is_gone = |status| [200, 404].contains(&status);
        wait_until(key, || request("DELETE", &url, None).is_ok_and(|it| is_gone(it.status)));
    }
    let load = Load::writers_after_restore(cluster);
    let (urls, holders, stop) = (&cluster.urls(), &AtomicUsize::new(0), &AtomicBool::new(false));
    std::thread::scope(|scope| {
        let lockers = [0, 1].map(|it| scope.spawn(move || lock_in_turn(it, urls, holders, stop)));
        let stop = Stop(stop);
        work(cluster, &load);
        drop(stop);
        assert!(lockers.map(|it| it.join().unwrap()).iter().sum::<usize>() > 0);
    });
    load.expect_service(cluster, &[0, 1, 2]);
    load.finish_and_check(cluster);
}

fn wait_until_whole(cluster: &Cluster) {
    wait_until("every store counts", || ctl(cluster, "status").status.success());
    (0..3).for_each(|node| _ = super::delete_kept_stores(cluster, node));
    wait_until("damaged stores are deleted", || (0..3).all(|node| !has_set_aside(cluster, node)));
}

fn heal(cluster: &mut Cluster, load: &Load, node: usize, kind: usize) {
    (0..3).for_each(|writer| load.wait_for(writer, 10));
    let before = repairs(cluster);
    damage_directory(cluster, load, node, kind);
    wait_until("it is repaired", || repairs(cluster) > before);
    wait_until_whole(cluster);
    load.expect_service(cluster, &[0, 1, 2]);
}

fn change_acceptors(cluster: &Cluster, words: &[&str]) {
    let mut command = Command::new(program("gryadkactl"));
    command.current_dir(&cluster.dir).env("GRYADKA_CLUSTER", "cluster.json");
    let output = command.arg("acceptors").args(words).output().unwrap();
    assert!(output.status.success(), "{words:?}: {output:?}");
}

/// Repeats a change of the Raft members until it is done.
fn change_members(cluster: &Cluster, method: &str, path: &str, body: &str, done: &[u16]) {
    // Before its removal, the fourth member may lead, and `leader` does not know that member.
    let node = if method == "DELETE" { 0 } else { cluster.leader().unwrap() };
    let url = format!("{}{path}", cluster.url(node));
    let body = (!body.is_empty()).then_some(("application/json", body.as_bytes()));
    wait_until(path, || request(method, &url, body).is_ok_and(|it| done.contains(&it.status)));
}

fn with_fourth_member(cluster: &mut Cluster, era: usize, work: impl FnOnce(&mut Cluster)) {
    if cluster.protocol == Protocol::Caspaxos {
        change_acceptors(cluster, &["grow", "a4"]);
        work(cluster);
        change_acceptors(cluster, &["shrink", "a4"]);
        return change_acceptors(cluster, &["wipe", "a4"]);
    }
    let id = 4 + era;
    let mut replica = join(cluster, id);
    wait_until("it votes", || {
        assert!(replica.is_running(), "{}", replica.log());
        let list = get(&format!("{}/v2/members", cluster.url(0))).json();
        let members = list["members"].as_array().unwrap();
        members.len() == 4 && members.iter().all(|member| member["isLearner"].is_null())
    });
    work(cluster);
    change_members(cluster, "DELETE", &format!("/{id}"), "", &[204, 404, 410]);
}

fn join(cluster: &Cluster, id: usize) -> Process {
    let (directory, peer) = (cluster.dir.path(), format!("{}:8104", cluster.address));
    let mut file: Value =
        serde_json::from_slice(&fs::read(directory.join("deployment/p1.json")).unwrap()).unwrap();
    (file["node"], file["data_dir"]) = (format!("p{id}").into(), format!("data/p{id}").into());
    file["listen"] = json!({ "peer": peer, "client": format!("{}:8004", cluster.address) });
    let raft = file["actors"]["raft"].as_object_mut().unwrap();
    raft.extend([("id".into(), id.into()), ("join".into(), true.into())]);
    raft["members"][id.to_string()] = format!("http://{peer}").into();
    fs::write(directory.join("joiner.json"), file.to_string()).unwrap();
    let mut command = Command::new(program("gryadka"));
    command.current_dir(directory).args(["joiner.json", "--exit-with-stdin"]);
    let replica = start(command, &directory.join(format!("p{id}.log")));
    let url = format!("http://{peer}");
    change_members(cluster, "POST", &format!("/{id}"), &url, &[202, 204]);
    replica
}

/// Gives a replica the other of its two peer ports. An acceptor moves to the fourth node and back.
fn move_member(cluster: &mut Cluster, load: &Load, node: usize) {
    if cluster.protocol == Protocol::Caspaxos {
        let own = format!("a{}", node + 1);
        for (from, to) in [(&*own, "a4"), ("a4", &*own)] {
            change_acceptors(cluster, &["replace", from, to]);
            change_acceptors(cluster, &["wipe", from]);
        }
        return;
    }
    load.excuse_all();
    let body =
        json!({ "peerURLs": [format!("http://{}", switch_port(cluster, node))] }).to_string();
    change_members(cluster, "PUT", &format!("/v2/members/{}", node + 1), &body, &[204]);
    cluster.kill(node);
    cluster.launch(node);
    load.expect_service(cluster, &[0, 1, 2]);
}

/// Writes the other peer port into a replica's deployment file, and returns the new address.
fn switch_port(cluster: &Cluster, node: usize) -> String {
    let path = cluster.dir.path().join(format!("deployment/p{}.json", node + 1));
    let file = fs::read_to_string(&path).unwrap();
    let mut places = [8101, 8111].map(|port| format!("{}:{}", cluster.address, port + node));
    if !file.contains(&places[0]) {
        places.reverse();
    }
    let [old, new] = places;
    fs::write(path, file.replace(&old, &new)).unwrap();
    new
}

#[test]
fn a_second_member_is_not_moved_before_the_first_has_arrived() {
    let address = own_address();
    let cluster = Cluster::of_file(Protocol::Raft, &file_at(&address, Protocol::Raft, 3), address);
    let leader = cluster.leader().unwrap();
    for (node, status) in [((leader + 1) % 3, 204), ((leader + 2) % 3, 409)] {
        let peer_url = format!("http://{}", switch_port(&cluster, node));
        let body = json!({ "peerURLs": [peer_url] }).to_string();
        let url = format!("{}/v2/members/{}", cluster.url(leader), node + 1);
        let update = || request("PUT", &url, Some(("application/json", body.as_bytes())));
        wait_until(&url, || update().is_ok_and(|it| it.status == status));
    }
    write(&format!("{}/k", cluster.url(leader)), b"served");
}

#[test]
fn a_member_starts_at_a_new_address_that_only_its_peers_know() {
    let mut cluster = super::start(Protocol::Raft, true);
    let leader = cluster.leader().unwrap();
    let node = (leader + 1) % 3;
    let address = switch_port(&cluster, node);
    cluster.kill(node);
    cluster.launch(node);
    cluster.wait_for_log(node, "but the cluster knows it as");
    cluster.kill(node);
    switch_port(&cluster, node);
    cluster.launch(node);

    // A member that has only just stopped still counts as running, but misses the entry.
    let url = format!("{}/v2/members/{}", cluster.url(leader), node + 1);
    let body = json!({ "peerURLs": [format!("http://{address}")] }).to_string();
    wait_until("the address is changed", || {
        cluster.node(node).signal("CONT");
        cluster.wait_ready(node);
        write(&format!("{}/k", cluster.url(node)), b"before");
        freeze(cluster.node(node));
        let _ = request("PUT", &url, Some(("application/json", body.as_bytes())));
        // An entry that was appended is applied before this write.
        write(&format!("{}/k", cluster.url(leader)), b"between");
        get(&format!("{}/v2/members", cluster.url(leader))).text().contains(&address)
    });
    cluster.kill(node);
    switch_port(&cluster, node);
    cluster.launch(node);
    cluster.wait_ready(node);
    write(&format!("{}/k", cluster.url(node)), b"after");
}

/// Copies the volumes one after another.
fn copy_volumes(cluster: &mut Cluster, era: usize) {
    for node in [0, 1, 2].map(|node| (node + era) % 3) {
        freeze(cluster.node(node));
        replace(&data(cluster, node), &cluster.dir.path().join(format!("volume{node}")));
        cluster.node(node).signal("CONT");
        std::thread::sleep(Duration::from_millis([20, 100, 700][era / 3 % 3]));
    }
}

fn restore_volumes(cluster: &mut Cluster) {
    (0..3).for_each(|node| cluster.kill(node));
    for node in 0..3 {
        replace(&cluster.dir.path().join(format!("volume{node}")), &data(cluster, node));
    }
    (0..3).for_each(|node| cluster.launch(node));
    (0..3).for_each(|node| cluster.wait_ready(node));
    wait_until_whole(cluster);
}

#[test]
fn an_empty_member_prefers_its_flags_to_an_old_cluster_that_still_calls_it() {
    let mut old = super::start(Protocol::Raft, true);
    write(&format!("{}/k", old.url(0)), b"old");
    (0..3).for_each(|node| old.kill(node));
    // Only the first member has the same addresses in both clusters.
    let mut file = file_at(&old.address, Protocol::Raft, 3);
    let other = file_at(&own_address(), Protocol::Raft, 3);
    for node in ["p2", "p3"] {
        file["nodes"][node] = other["nodes"][node].clone();
    }
    let mut new = Cluster::prepare(Protocol::Raft, &file, old.address.clone());
    (0..3).for_each(|node| new.launch(node));
    let url = format!("{}/k", old.url(0));
    new.wait_ready(0);
    write(&url, b"new");
    new.kill(0);
    fs::remove_dir_all(data(&new, 0)).unwrap();

    // Without a quorum, the old cluster cannot admit the member. It only tells its members.
    [1, 2].into_iter().for_each(|node| new.kill(node));
    old.launch(1);
    new.launch(0);
    new.wait_for_log(0, "asks the cluster that calls it");
    new.wait_for_log(0, "waits for a quorum of the other");
    [1, 2].into_iter().for_each(|node| new.launch(node));
    new.wait_ready(0);
    assert_eq!(get(&url).text(), "new");
}
