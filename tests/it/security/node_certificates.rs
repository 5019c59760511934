//! Who counts as a node, if the CA gives every certificate both serverAuth and clientAuth.

use std::process::Command;

use net::tls::Authority;
use peer::{BATCH_CONTENT_TYPE, BATCH_PATH};

use super::{curl, issue, operate, secure_node, write_secure};
use crate::support::{
    Cluster, directory, own_address, program, start, wait_for_end, wait_for_log, wait_until,
};

const BOTH: &str = "extendedKeyUsage=serverAuth,clientAuth";

/// The statuses of a malformed batch, which a node is allowed to send, and of a node's two reads.
fn statuses(cluster: &Cluster, name: &str) -> [String; 3] {
    let caller = format!("--cacert certs/ca.pem --cert certs/{name}.pem --key certs/{name}.key");
    let post = format!("{caller} --header Content-Type:{BATCH_CONTENT_TYPE} --data x");
    [
        (&post, format!("https://{}:8101{BATCH_PATH}", cluster.address)),
        (&caller, format!("{}/metrics", cluster.url(0))),
        (&caller, format!("{}/v2/admin/clients", cluster.url(0))),
    ]
    .map(|(options, url)| curl(cluster.dir.path(), options, &url).0)
}

#[test]
fn a_removed_user_is_not_a_node() {
    let mut cluster = secure_node(|_| {});
    let directory = &cluster.dir.path().to_owned();
    let users = directory.join("users.json");
    for (name, hosts) in [
        ("plain", ""),
        ("service", ",DNS:service.example"),
        ("local", ",DNS:localhost,IP:127.0.0.1,IP:::1"),
        ("edited", ",DNS:edited.example"),
        ("p2", ",IP:192.0.2.2"),
    ] {
        issue(directory, name, "ca", &format!("subjectAltName=DNS:{name}{hosts} {BOTH}"));
    }
    let change = |line: &str| operate(directory, &format!("user {line}"), &[]);
    // The node never sees these users. One of them shares a name with every generated certificate.
    for name in ["service", "local", "localhost"] {
        change(&format!("{name} users.json --role read"));
        change(&format!("{name} users.json --remove"));
    }
    let without_edited = std::fs::read(&users).unwrap();
    change("edited users.json --role read");
    cluster.launch(0);
    cluster.wait_for_log(0, "clients at");
    std::fs::write(&users, without_edited).unwrap();
    cluster.node(0).signal("HUP");
    cluster.wait_for_log(0, "1 users in");
    for name in ["plain", "service", "local", "edited"] {
        assert_eq!(statuses(&cluster, name), ["403", "401", "401"], "{name}");
    }
    for name in ["p1", "p2"] {
        assert_eq!(statuses(&cluster, name), ["400", "200", "200"], "{name}");
    }

    change("service users.json --role read");
    cluster.node(0).signal("HUP");
    cluster.wait_for_log(0, "2 users in");
    assert_eq!(statuses(&cluster, "service"), ["403", "200", "403"], "it is a user again");
}

#[test]
fn a_node_catches_up_from_nodes_that_it_does_not_know_and_a_removed_one_learns_of_its_removal() {
    let (root, host) = (directory(), own_address());
    let directory = root.path();
    Authority::open(&directory.join("certs/ca.pem")).unwrap();
    let (url, peer) =
        (|id| format!("https://{host}:800{id}"), |id| format!("https://{host}:810{id}"));
    let launch = |id: u8| {
        let names = format!("subjectAltName=DNS:raftkvd-{id},IP:{host} {BOTH}");
        issue(directory, &id.to_string(), "ca", &names);
        let line = format!(
            "--id {id} --cluster {} --host {host} --port 800{id} --trusted-ca-file certs/ca.pem \
             --cert-file certs/{id}.pem --key-file certs/{id}.key",
            Vec::from_iter((1..=id.max(3)).map(peer)).join(",")
        );
        let mut command = Command::new(program("raftkvd"));
        command.args(line.split(' ')).args((id > 3).then_some("--join")).current_dir(directory);
        start(command, &directory.join(format!("{id}.log")))
    };
    let send = |options: &str, id, path: &str| {
        curl(directory, &format!("--cacert certs/ca.pem {options}"), &format!("{}/{path}", url(id)))
    };
    let mut members = Vec::from_iter((1..=3).map(launch));
    write_secure(directory, &url(3), "old");
    members[2].kill();
    for id in [4, 5] {
        members.push(launch(id));
        wait_until("it is a voter", || {
            send(&format!("-d {}", peer(id)), 1, &id.to_string());
            let list = send("-d {}", id, "v3/cluster/member/list").1;
            list.contains(&format!("raftkvd-{id}")) && !list.contains("isLearner")
        });
    }
    write_secure(directory, &url(4), "new");
    members[..2].iter_mut().for_each(|member| member.kill());
    members[2].start().unwrap();
    wait_until("it has caught up", || send("", 3, "k").1 == "new");

    members[0].start().unwrap();
    wait_until("it is removed", || {
        send("-X DELETE", 1, "2");
        let (status, list) = send("", 1, "v2/members");
        status == "200" && list.contains(&peer(1)) && !list.contains(&peer(2))
    });
    members[1].start().unwrap();
    wait_for_log(&members[1], "was removed from the cluster");
    assert!(wait_for_end(&mut members[1]).success());
}
