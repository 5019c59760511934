//! The setting, from a cluster file to each node.

use std::time::Duration;

use serde_json::json;

use super::edited;
use crate::AutoCompaction::{self, Fit, Off, Periodic, Revision};
use crate::{Cluster, Deployment, write_deployment};

const CLUSTER: &str = include_str!("../../../../configs/raft-cluster.json");

#[test]
fn deployed_nodes_get_their_own_setting_or_the_shared_one() {
    let settings = |setting| Some(json!({ "auto_compaction": setting }));
    let edits = [
        ("/raft", settings(json!({ "retention": "1h30m" }))),
        ("/replicas/r2/settings", settings(json!({ "mode": "revision", "retention": 9 }))),
        ("/replicas/r3/settings", settings(json!({ "retention": 0 }))),
    ];
    let cluster = Cluster::read(edited(CLUSTER, &edits).as_bytes()).unwrap();
    let out = tempfile::tempdir().unwrap();
    let files = write_deployment(&cluster, &[], out.path()).unwrap();
    let nodes = files.iter().map(|file| Deployment::load(file).unwrap());
    let found = nodes.filter_map(|node| node.actors.raft?.settings.auto_compaction);
    assert_eq!(Vec::from_iter(found), [Periodic(Duration::from_mins(90)), Revision(9), Off]);

    let invalid = edited(CLUSTER, &[("/raft", settings(json!({ "retention": -1 })))]);
    let message = Cluster::read(invalid.as_bytes()).unwrap_err().to_string();
    assert!(message.starts_with("raft.auto_compaction: invalid retention"), "{message}");
}

#[test]
fn a_bare_number_means_hours_and_nonsense_is_rejected() {
    assert_eq!(AutoCompaction::parse(None, Some("2")), Ok(Periodic(Duration::from_hours(2))));
    let huge = u64::MAX.to_string();
    for (mode, text) in [("revision", "1h"), ("periodic", "1ms"), ("periodic", &huge), ("", "1")] {
        assert!(AutoCompaction::parse(Some(mode), Some(text)).is_err(), "{mode} {text}");
    }
}

#[test]
fn only_the_mode_fit_has_no_retention() {
    let read = |setting| serde_json::from_value::<AutoCompaction>(setting).ok();
    assert_eq!(read(json!({ "mode": "fit" })), Some(AutoCompaction::Fit));
    assert_eq!(read(json!(AutoCompaction::Fit)), Some(AutoCompaction::Fit));
    assert_eq!(read(json!({ "mode": "fit", "retention": "1h" })), None);
    assert_eq!(read(json!({ "mode": "periodic" })), None);
}

#[test]
fn fit_is_the_default_only_without_a_mode_and_a_retention() {
    assert_eq!(AutoCompaction::default(), Fit);
    assert_eq!(serde_json::from_value::<AutoCompaction>(json!({})).unwrap(), Fit);
    for (mode, retention, expected) in [
        (None, None, Fit),
        (None, Some("0"), Off),
        (Some("periodic"), None, Off),
        (Some("revision"), None, Off),
    ] {
        assert_eq!(AutoCompaction::parse(mode, retention), Ok(expected), "{mode:?} {retention:?}");
    }
}

#[test]
fn a_deployment_file_has_the_setting_exactly_if_it_was_given() {
    for (setting, mode) in [
        (json!({}), None),
        (json!({ "auto_compaction": { "mode": "fit" } }), Some("fit")),
        (json!({ "auto_compaction": { "retention": 0 } }), Some("periodic")),
    ] {
        let file = edited(CLUSTER, &[("/raft", Some(setting))]);
        let cluster = Cluster::read(file.as_bytes()).unwrap();
        let deployments = cluster.deployments();
        let written = json!(deployments.values().find_map(|it| it.actors.raft.as_ref()).unwrap());
        assert_eq!(written["settings"]["auto_compaction"]["mode"].as_str(), mode);
    }
}
