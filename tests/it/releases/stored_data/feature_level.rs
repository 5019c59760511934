//! Clusters of earlier releases stay at their feature level until the upgrade is finished.

use std::collections::BTreeSet;

use redis::Commands;
use storage::{Space, StoppedStore};

use super::fixture::{Fixture, OLDEST, escape, index, isolated, releases};
use crate::recovery::width_warning;
use crate::support::{Answer, get, put, request, wait_until};

const RESTORE: &str = "gryadkactl restore --cluster cluster.json --merge keep --lines lines";

/// The format stamp of the first store. Restarts the cluster.
fn stamp(fixture: &mut Fixture, kind: &str) -> String {
    fixture.kill();
    fixture.start_redis();
    let mut stamp = String::new();
    if kind == "redis" {
        let mut server = redis::Client::open(("127.0.0.1", 23211)).unwrap();
        stamp = server.hget("gryadka:{stored}:standing", "acceptor").unwrap();
    } else {
        let mut newest_encoding = 0;
        let store = StoppedStore::open(&fixture.path("data/n1/store")).unwrap();
        let dumped = store.dump(|space, key, value| match (space, key) {
            (Space::Owner, b"format") => stamp = String::from_utf8_lossy(value).into(),
            _ => newest_encoding = newest_encoding.max(value.first().copied().unwrap_or(0)),
        });
        assert!(dumped.unwrap() && (stamp != "5" || newest_encoding == 3));
    }
    fixture.start_nodes();
    stamp
}

/// Whether the first store has the stamp of the newest level, and not that of level 1.
fn is_stamped(fixture: &mut Fixture, kind: &str) -> bool {
    match stamp(fixture, kind).as_str() {
        "5" | "a1" => false,
        "11" | "a1 at feature level 7" => true,
        other => panic!("unknown stamp {other:?}"),
    }
}

fn put_v3(url: &str) -> Answer {
    let body = ("application/json", &br#"{"key":"aw=="}"#[..]);
    request("POST", &format!("{url}/v3/kv/put"), Some(body)).unwrap()
}

/// Whether `/version` names etcd 3, for the server and for the cluster.
fn offers_v3(url: &str) -> [bool; 2] {
    let version = request("GET", &format!("{url}/version"), None).unwrap().json();
    ["etcdserver", "etcdcluster"].map(|field| version[field].as_str().unwrap().starts_with("3."))
}

fn is_raised_only_by_finish(kind: &str) {
    for release in [OLDEST, "f643916"] {
        let mut fixture = Fixture::unpack(&releases().join(release), kind);
        if release == OLDEST {
            fixture.migrate(kind);
        }
        fixture.start_redis();
        fixture.start_nodes();
        let url = fixture.urls().remove(0);
        let before = index("PUT", &url, "before", "?value=1");
        let status = fixture.run("gryadkactl upgrade status --cluster cluster.json", 0);
        assert!(status.ends_with("the cluster is at feature level 1\n"), "{status}");
        let lines = fixture.path("lines");
        let save = |key| format!(r#"{{"key":"{key}","value":"","modifiedIndex":7}}"#);
        std::fs::write(&lines, save("early")).unwrap();
        // A merge of lines works as in f643916, and warns that it cannot raise the index floor.
        assert!(fixture.run(RESTORE, 0).contains("gryadkactl upgrade finish"));
        assert!(index("GET", &url, "early", "") < 1_000_000_000);
        std::fs::write(&lines, save("k")).unwrap();
        assert!(kind != "raft" || put_v3(&url).text().contains("gryadkactl upgrade finish"));
        assert_eq!(offers_v3(&url), [false; 2], "{release}");
        assert!(!is_stamped(&mut fixture, kind), "{release}");

        for _ in 0..2 {
            fixture.run("gryadkactl upgrade finish --cluster cluster.json", 0);
        }
        assert_eq!(fixture.run(RESTORE, 0), format!("1 keys written\n{}", width_warning()));
        assert!(is_stamped(&mut fixture, kind), "{release}");
        assert_eq!(index("GET", &url, "before", ""), before);
        assert!(index("PUT", &url, "after", "?value=1") > 1_000_000_007);
        assert!(kind != "raft" || put_v3(&url).status == 200);
        assert_eq!(offers_v3(&url), [kind == "raft"; 2], "{release}");
    }
}

/// At level 2 a restore must be checked without storing anything that 0.2.0 cannot read.
#[test]
fn a_restore_at_level_2_holds_clients_off_and_allows_a_rollback() {
    isolated(|| {
        let mut fixture = Fixture::unpack(&releases().join("0.2.0"), "raft");
        fixture.start_nodes();
        let (urls, line) = (fixture.urls(), r#"{"key":"restored","value":"v"}"#);
        let route = format!("{}/v2/admin/restore", urls[0]);
        let post = |url: &str, body: &str| {
            let mut response = None;
            wait_until("the outcome is known", || {
                response = request("POST", url, Some(("application/json", body.as_bytes()))).ok();
                response.as_ref().is_some_and(|it| it.status < 500)
            });
            response.unwrap()
        };
        // Only an empty cluster holds clients off.
        let names = fixture.expected.keys().map(|key| key.split('/').next().unwrap());
        for name in BTreeSet::from_iter(names) {
            let url = format!("{}/v2/keys/{}?recursive=true", urls[0], escape(name));
            wait_until("it is deleted", || request("DELETE", &url, None).unwrap().status < 500);
        }
        let run = post(&route, r#"{"run":{"start":{"after":0,"backup":7}}}"#).json()["mark"].take();
        let batches = format!("{route}/keys?keep=false&run={run}");
        assert_eq!(post(&batches, &format!("{line}\n")).status, 200);
        for url in &urls {
            assert!(put(&format!("{url}/early"), b"v").status >= 500);
        }
        fixture.run("gryadkactl abort-restore --cluster cluster.json", 0);
        assert_eq!(post(&batches, &format!("{line}\n")).status, 409);
        assert!(index("GET", &urls[1], "restored", "") > 0);
        assert_eq!(get(&format!("{}/early", urls[1])).status, 404);
        assert_eq!(stamp(&mut fixture, "raft"), "6");
        fixture.run("gryadkactl upgrade finish --cluster cluster.json", 0);
        index("PUT", &urls[0], "after", "?value=1");
        assert_eq!(stamp(&mut fixture, "raft"), "11");
    });
}

#[test]
fn of_embedded_acceptors() {
    isolated(|| is_raised_only_by_finish("caspaxos"));
}

#[test]
fn of_redis_acceptors() {
    isolated(|| is_raised_only_by_finish("redis"));
}

#[test]
fn of_raft_replicas() {
    isolated(|| is_raised_only_by_finish("raft"));
}
