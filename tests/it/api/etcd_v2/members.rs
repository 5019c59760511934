//! `/v2/members` and `/v2/stats`, and etcd's own command-line client.

use std::process::Command;

use serde_json::json;

use crate::support::{Cluster, Protocol, get, request, require, wait_for_value, wait_until};

fn etcdctl(cluster: &Cluster, arguments: &str) -> String {
    let mut command = Command::new(require("etcdctl"));
    command.env("ETCDCTL_API", "2").args(["--timeout", "60s", "--total-timeout", "60s"]);
    command.args(["--endpoints", &cluster.url(0)]).args(arguments.split(' '));
    let output = command.output().expect("etcdctl is installed");
    assert!(output.status.success(), "{arguments}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn etcdctl_discovers_caspaxos_nodes() {
    let cluster = Cluster::start(Protocol::Caspaxos, 1);
    let members = get(&format!("{}/v2/members", cluster.url(0))).json();
    assert_eq!(members["members"][0]["clientURLs"], json!([cluster.url(0)]));
    assert_eq!(etcdctl(&cluster, "set --ttl 9000 d/k v"), "v\n");
    assert_eq!(etcdctl(&cluster, "ls --recursive"), "/d\n/d/k\n");
    etcdctl(&cluster, "rm --recursive d");
    assert_eq!(etcdctl(&cluster, "ls"), "");
}

#[test]
fn etcdctl_changes_raft_directories_and_members() {
    let cluster = Cluster::start(Protocol::Raft, 1);
    let peer = |port| format!("http://{}:{port}", cluster.address);
    for (arguments, expected) in [
        ("mkdir d", ""),
        ("mk --in-order d first", "first"),
        ("updatedir --ttl 9000 d", ""),
        ("setdir d/e", ""),
        ("ls -p d", "/d/00000000000000000002\n/d/e/\n"),
        ("watch --recursive --after-index 1 d", "[create] /d/00000000000000000002\nfirst"),
        ("rmdir d/e", ""),
        ("cluster-health", "cluster is healthy"),
        (&format!("member add second {}", peer(8102)), "with ID 2"),
        ("member remove 2", "Removed member 2"),
        (&format!("member add third {}", peer(8104)), "with ID 3"),
        (&format!("member update 3 {}", peer(8103)), "Updated member"),
        ("member list", &format!("3[unstarted]: peerURLs={}", peer(8103))),
    ] {
        let output = etcdctl(&cluster, arguments);
        assert!(output.contains(expected), "{arguments}: {output}");
    }
    let members = format!("{}/v2/members", cluster.url(0));
    let before = get(&members).json();
    for (method, path, urls, status) in [
        ("POST", "", json!([peer(8103)]), 409),
        ("POST", "", json!([peer(8105), peer(8106)]), 400),
        ("POST", "", json!(["nonsense"]), 400),
        ("PUT", "/3", json!([peer(8101)]), 409),
        ("DELETE", "/ff", json!([]), 404),
        ("DELETE", "/1", json!([]), 409),
    ] {
        let body = json!({ "peerURLs": urls }).to_string();
        let body = Some(("application/json", body.as_bytes()));
        let response = request(method, &format!("{members}{path}"), body).unwrap();
        assert_eq!(response.status, status, "{method} {path} {urls}");
    }
    assert_eq!(get(&members).json(), before);
    let stats = |name| get(&format!("{}/v2/stats/{name}", cluster.url(0))).json();
    assert_eq!(stats("self")["state"], "StateLeader");
    assert_eq!(stats("self")["leaderInfo"]["leader"], "1");
    wait_until("it lists the follower", || stats("leader")["followers"]["3"].is_object());
    wait_for_value(2, || stats("store")["createSuccess"].take());
}
