//! The v3 keys, history and leases that a release stored and backed up.

use std::fs;
use std::process::Command;

use serde_json::{Value, json};

use super::fixture::{Fixture, check_values, isolated, releases, run};
use super::releases_with;
use crate::support::{Cluster, Protocol, program, request};

fn call(url: &str, method: &str, body: &Value) -> Value {
    let (url, body) = (format!("{url}/v3/{method}"), body.to_string());
    let response = request("POST", &url, Some(("application/json", body.as_bytes()))).unwrap();
    assert_eq!(response.status, 200, "{}", response.text());
    response.json()
}

fn range(url: &str, revision: &Value) -> Value {
    call(url, "kv/range", &json!({ "key": "AA==", "range_end": "AA==", "revision": revision }))
}

#[test]
fn stores_open_and_backups_restore() {
    isolated(|| {
        for release in releases_with("v3.tar.xz") {
            let mut fixture = Fixture::unpack(&release, "v3");
            let recorded = fs::read(fixture.path("v3.json")).unwrap();
            let [earlier, latest]: [Value; 2] = serde_json::from_slice(&recorded).unwrap();
            fixture.start_nodes();
            let stored = fixture.urls().remove(0);
            assert_eq!(range(&stored, &earlier["revision"])["kvs"], earlier["kvs"]);

            let restored = Cluster::start(Protocol::Raft, 1);
            let mut restore = Command::new(program("gryadkactl"));
            restore.args(["restore", "--bump-index=0", "--etcd", &restored.host(0)]);
            run(restore.arg(release.join("v3.backup")), 0);
            for url in [stored, restored.url(0)] {
                check_values(&url, &fixture.expected);
                let found = range(&url, &json!(0));
                assert_eq!(found["kvs"], latest["kvs"]);
                let revision: u64 = found["header"]["revision"].as_str().unwrap().parse().unwrap();
                assert!(revision >= latest["revision"].as_u64().unwrap());
                let lease = call(&url, "lease/timetolive", &json!({ "ID": 123, "keys": true }));
                assert_eq!(lease["grantedTTL"], "86400");
                assert_eq!(lease["keys"].as_array().unwrap().len(), 2);
            }
        }
    });
}

/// Members of both releases compare their hashes until then.
#[test]
fn the_hash_is_that_of_0_9_0_until_the_upgrade_is_finished() {
    isolated(|| {
        let mut fixture = Fixture::unpack(&releases().join("0.2.0"), "v3");
        fixture.start_nodes();
        let url = fixture.urls().remove(0);
        range(&url, &json!(0));
        let hash = || call(&url, "maintenance/hashkv", &json!({ "revision": 17 }))["hash"].take();
        assert_eq!(hash(), 3_329_873_585_u32);
        fixture.run(&format!("gryadkactl upgrade finish --endpoints {url}"), 0);
        assert_ne!(hash(), 3_329_873_585_u32);
    });
}

#[test]
fn learners_are_added_and_promoted_as_before_until_the_upgrade_is_finished() {
    isolated(|| {
        let mut fixture = Fixture::unpack(&releases().join("0.2.0"), "v3");
        fixture.start_nodes();
        let url = fixture.urls().remove(0);
        let learner = json!({ "peerURLs": ["http://127.0.0.1:1"], "isLearner": true });
        let added = call(&url, "cluster/member/add", &learner);
        assert_eq!(added["member"]["isLearner"], true);
        // A tool that retries the promotion of a learner succeeds once that member votes.
        call(&url, "cluster/member/promote", &json!({ "ID": added["header"]["member_id"] }));
    });
}
