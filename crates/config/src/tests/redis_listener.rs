//! `listen.redis`, from a cluster file to each node.

use serde_json::json;

use super::{Edit, assert_message, edited};
use crate::{Cluster, Deployment, RedisOrder, write_deployment};

const RAFT: &str = include_str!("../../../../configs/raft-cluster.json");
const CASPAXOS: &str = include_str!("../../../../configs/gryadka-cluster.json");
const OF_P2: &str = "/nodes/p2/listen/redis";

fn cluster(text: &str, edits: &[Edit]) -> Result<Cluster, String> {
    Cluster::read(edited(text, edits).as_bytes()).map_err(|problem| problem.to_string())
}

#[test]
fn only_the_node_that_has_it_is_deployed_differently() {
    let edits = [
        (OF_P2, Some(json!("0.0.0.0:6379"))),
        ("/insecure", Some(json!(true))),
        ("/self_repair", Some(json!(true))),
    ];
    let cluster = cluster(CASPAXOS, &edits).unwrap();
    let out = tempfile::tempdir().unwrap();
    for file in write_deployment(&cluster, &[], out.path()).unwrap() {
        let node = Deployment::load(&file).unwrap();
        assert_eq!(node, cluster.deployments()[&node.node]);
        assert_eq!(node.listen.redis, (node.node == "p2").then(|| "0.0.0.0:6379".parse().unwrap()));
        assert_eq!(node.open_listeners(), Vec::from_iter(node.listen.redis));
        let written = std::fs::read_to_string(file).unwrap();
        assert_eq!(written.contains("redis"), node.node == "p2");
        assert!(!written.contains("self_repair"), "defaults are omitted");
    }
}

#[test]
fn self_repair_is_on_unless_the_cluster_or_the_node_turns_it_off() {
    let (off, on) = (|path| (path, Some(json!(false))), |path| (path, Some(json!(true))));
    for (edits, expected) in [
        (vec![], [true, true]),
        (vec![off("/self_repair")], [false, false]),
        (vec![off("/nodes/p2/self_repair")], [true, false]),
        (vec![off("/self_repair"), on("/nodes/p2/self_repair")], [false, true]),
    ] {
        let out = tempfile::tempdir().unwrap();
        for file in write_deployment(&cluster(CASPAXOS, &edits).unwrap(), &[], out.path()).unwrap()
        {
            let node = Deployment::load(&file).unwrap();
            assert_eq!(node.self_repair, expected[usize::from(node.node == "p2")], "{edits:?}");
        }
    }
}

#[test]
fn the_shipped_files_keep_the_order_of_a_connection() {
    let locks = include_str!("../../../../configs/gryadka-locks-cluster.json");
    let compose = include_str!("../../../../configs/compose-cluster.json");
    for text in [locks, compose] {
        let out = tempfile::tempdir().unwrap();
        for file in write_deployment(&cluster(text, &[]).unwrap(), &[], out.path()).unwrap() {
            let node = Deployment::load(&file).unwrap();
            assert!(node.listen.redis.is_some());
            assert_eq!(node.redis_order, RedisOrder::Connection);
        }
    }
}

#[test]
fn it_obeys_the_rules_of_the_other_listeners() {
    let node = |text, name: &str| {
        serde_json::to_string(&cluster(text, &[]).unwrap().deployments()[name]).unwrap()
    };
    for (text, name, path, address, expected) in [
        (RAFT, "r1", "/nodes/r1/listen/redis", "127.0.0.1:6379", "needs a CASPaxos proposer…"),
        (CASPAXOS, "p2", OF_P2, "127.0.0.1:8102", "127.0.0.1:8102 is also …"),
        (CASPAXOS, "p2", OF_P2, "0.0.0.0:6379", "0.0.0.0:6379 is reachable from other machines…"),
        (CASPAXOS, "p2", OF_P2, "6379", "\"6379\" is not IP:PORT…"),
    ] {
        let message = cluster(text, &[(path, Some(json!(address)))]).unwrap_err();
        assert_message(&message, &format!("nodes.{name}.listen.redis: {expected}"), &address);
        let file = edited(&node(text, name), &[("/listen/redis", Some(json!(address)))]);
        let message = Deployment::read(file.as_bytes()).unwrap_err().to_string();
        assert_message(&message, &format!("listen.redis: {expected}"), &address);
    }
    let twice = [OF_P2, "/nodes/p1/listen/redis"].map(|it| (it, Some(json!("127.0.0.1:6379"))));
    let expected = "nodes.p2.listen.redis: 127.0.0.1:6379 is also nodes.p1.listen.redis;…";
    assert_message(&cluster(CASPAXOS, &twice).unwrap_err(), expected, &twice);
}
