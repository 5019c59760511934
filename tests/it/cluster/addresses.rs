//! Nodes that are known by the names of their hosts, and move.

use std::fs;
use std::path::Path;
use std::process::Command;

use lab::faults::Host;
use serde_json::json;

use crate::support::hosts::with_hosts;
use crate::support::{
    Process, Protocol, cluster_file, get, program, request, start, wait_until, write,
};

/// Changes the address of a host.
fn ip(host: &Host, arguments: &str) {
    let mut command = host.command("ip");
    let changed = command.args(arguments.split(' ')).status().expect("ip");
    assert!(changed.success(), "{arguments}");
}

/// Says where the hosts are, to all of them.
fn name(directory: &Path, addresses: [&str; 3]) {
    let lines = (1..).zip(addresses).map(|(i, address)| format!("{address} n{i}.test\n"));
    // In place: it is mounted.
    fs::write(directory.join("hosts"), lines.collect::<String>()).expect("the file of names");
}

fn a_node_is_found_where_its_name_leads(protocol: Protocol, hosts: &[Host; 3]) {
    let directory = crate::support::directory();
    let directory = directory.path();
    let former = hosts.each_ref().map(|host| host.address.as_str());
    name(directory, former);
    let mut mount = Command::new("mount");
    let names = mount.arg("--bind").arg(directory.join("hosts")).arg("/etc/hosts").status();
    assert!(names.expect("mount").success());

    // They listen on every interface, two of them on those of IPv6 too.
    let mut file = cluster_file("test", protocol, &["[::]", "0.0.0.0", "[::]"], 8000);
    for i in 1..=3 {
        file["nodes"][format!("p{i}")]["host"] = format!("n{i}.test").into();
    }
    file["insecure"] = json!(true);
    fs::write(directory.join("cluster.json"), file.to_string()).expect("the cluster file");
    let mut deploy = Command::new(program("gryadkactl"));
    let deployed = deploy.current_dir(directory).args(["deploy", "cluster.json"]).status();
    assert!(deployed.expect("gryadkactl").success());
    let mut nodes: Vec<Process> = (1..)
        .zip(hosts)
        .map(|(i, host)| {
            let mut node = host.command(program("gryadka"));
            node.current_dir(directory).arg(format!("deployment/p{i}.json"));
            start(node, &directory.join(format!("p{i}.log")))
        })
        .collect();
    let url = |i: usize| format!("http://n{i}.test:{}/k", 8000 + i);
    wait_until("they listen", || (1..=3).all(|i| request("GET", &url(i), None).is_ok()));
    write(&url(1), b"v");
    wait_until("all serve", || (1..=3).all(|i| get(&url(i)).body == b"v"));

    // The third one gets another address, of another kind, while it runs.
    ip(&hosts[0], "addr add fd00::1/64 dev eth0 nodad");
    ip(&hosts[2], "addr add fd00::3/64 dev eth0 nodad");
    ip(&hosts[2], "addr del 198.18.0.3/24 dev eth0");
    // From there the first one is reached at its second address alone.
    name(directory, [&format!("{} n1.test\nfd00::1", former[0]), former[1], "fd00::3"]);
    // Without it the first one is alone.
    nodes[1].kill();
    write(&url(1), b"w");
    assert_eq!(get(&url(1)).body, b"w");
}

#[test]
fn of_caspaxos() {
    with_hosts("cluster::addresses::of_caspaxos", |hosts| {
        a_node_is_found_where_its_name_leads(Protocol::Caspaxos, &hosts);
    });
}

#[test]
fn of_raft() {
    with_hosts("cluster::addresses::of_raft", |hosts| {
        a_node_is_found_where_its_name_leads(Protocol::Raft, &hosts);
    });
}
