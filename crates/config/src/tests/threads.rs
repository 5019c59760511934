//! The `threads` setting: its default, its sources and its range.

use serde_json::json;

use super::edited;
use crate::{Cluster, Deployment, Threads, write_deployment};

const RAFT: &str = include_str!("../../../../configs/raft-cluster.json");

#[test]
fn the_default_follows_the_cores() {
    for (cores, expected) in [(0, 1), (1, 1), (2, 1), (3, 2), (4, 3), (8, 7), (9, 8), (512, 8)] {
        assert_eq!(Threads::for_cores(cores).get(), expected, "{cores} cores");
    }
}

#[test]
fn deployed_nodes_get_their_own_threads_or_the_shared_ones() {
    for shared in [None, Some(4)] {
        let mut edits = vec![("/nodes/r2/threads", Some(json!(1)))];
        edits.extend(shared.map(|count| ("/threads", Some(json!(count)))));
        let cluster = Cluster::read(edited(RAFT, &edits).as_bytes()).unwrap();
        let out = tempfile::tempdir().unwrap();
        for file in write_deployment(&cluster, &[], out.path()).unwrap() {
            let node = Deployment::load(&file).unwrap();
            let expected = if node.node == "r2" { Some(1) } else { shared };
            assert_eq!(node.threads.map(Threads::get), expected);
        }
    }
}

#[test]
fn an_invalid_number_is_rejected_with_the_valid_range() {
    let node = Cluster::read(RAFT.as_bytes()).unwrap().deployments()["r1"].clone();
    let node = serde_json::to_string(&node).unwrap();
    for value in [json!(0), json!(65), json!(260), json!(-1), json!(1.5), json!("auto")] {
        let with = |text, path| edited(text, &[(path, Some(value.clone()))]).into_bytes();
        let why = format!("{value} is not valid; use a whole number of threads, 1 to 64");
        for problem in [
            Cluster::read(&with(RAFT, "/threads")).unwrap_err(),
            Cluster::read(&with(RAFT, "/nodes/r1/threads")).unwrap_err(),
            Deployment::read(&with(&node, "/threads")).unwrap_err(),
        ] {
            assert!(problem.to_string().contains(&format!("threads: {why}")), "{problem}");
        }
        let error = Threads::from_variable(Some(value.to_string().as_ref())).unwrap_err();
        assert!(error.starts_with(&format!("GRYADKA_THREADS: {why}")), "{error}");
    }
    assert_eq!(Threads::from_variable(Some("".as_ref())), Ok(None));
    assert_eq!(Threads::from_variable(Some("64".as_ref())).unwrap().unwrap().get(), 64);
}
