//! The setting, from a cluster file to each node.

use serde_json::json;

use super::edited;
use crate::{Cluster, Deployment, write_deployment};

const RAFT: &str = include_str!("../../../../configs/raft-cluster.json");
const CASPAXOS: &str = include_str!("../../../../configs/gryadka-cluster.json");

#[test]
fn deployed_nodes_get_their_own_budget_or_the_shared_one() {
    for (text, own) in
        [(RAFT, "/nodes/r2/memory_budget_mib"), (CASPAXOS, "/nodes/p2/memory_budget_mib")]
    {
        for shared in [None, Some(256)] {
            let mut edits = vec![(own, Some(json!(64)))];
            edits.extend(shared.map(|mib| ("/memory_budget_mib", Some(json!(mib)))));
            let cluster = Cluster::read(edited(text, &edits).as_bytes()).unwrap();
            let out = tempfile::tempdir().unwrap();
            for file in write_deployment(&cluster, &[], out.path()).unwrap() {
                let node = Deployment::load(&file).unwrap();
                assert_eq!(node, cluster.deployments()[&node.node]);
                let expected = if node.node.ends_with('2') { Some(64) } else { shared };
                assert_eq!(node.memory_budget.map(|it| it.bytes() >> 20), expected);
            }
        }
    }
}

#[test]
fn an_invalid_budget_is_rejected_with_the_valid_range() {
    let node = Cluster::read(RAFT.as_bytes()).unwrap().deployments()["r1"].clone();
    let node = serde_json::to_string(&node).unwrap();
    for (value, why) in [
        (json!(63), "63 is too small for the largest request"),
        (json!(1 << 30), "1073741824 is too large"),
        (json!(-1), "-1 is not valid"),
        (json!(64.5), "64.5 is not valid"),
        (json!("1GiB"), "\"1GiB\" is not valid"),
    ] {
        let with = |text, path| edited(text, &[(path, Some(value.clone()))]).into_bytes();
        for problem in [
            Cluster::read(&with(RAFT, "/memory_budget_mib")).unwrap_err(),
            Cluster::read(&with(RAFT, "/nodes/r1/memory_budget_mib")).unwrap_err(),
            Deployment::read(&with(&node, "/memory_budget_mib")).unwrap_err(),
        ] {
            let expected = format!("memory_budget_mib: {why}; use a whole number of MiB, 64 to ");
            assert!(problem.to_string().contains(&expected), "{problem}");
        }
    }
}
