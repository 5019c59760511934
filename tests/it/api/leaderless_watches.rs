//! Prefix watches on CASPaxos that resume by index, as etcd's clients do. Every key here is written
//! once, so all events have the same index.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use serde_json::Value;

use super::etcd_v2::watcher::{Watcher, done, index, send};
use crate::support::{Cluster, Protocol, TIMEOUT};

fn register(cluster: &Cluster, name: &str) -> String {
    done(cluster, &format!("PUT d/{name}?value=up"));
    format!("/d/{name}")
}

fn after(index: u64) -> String {
    format!("d?recursive=true&waitIndex={}", index + 1)
}

/// Sends a request on a new connection. Returns the body and `X-Etcd-Index`.
fn get_once(host: &str, target: &str) -> (Value, u64) {
    let mut stream = TcpStream::connect(host).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    write!(stream, "GET /v2/keys/{target} HTTP/1.0\r\nHost: localhost\r\n\r\n").unwrap();
    let mut stream = BufReader::new(stream);
    let headers = stream.by_ref().lines().map(Result::unwrap).take_while(|line| !line.is_empty());
    let index = headers.filter_map(|it| it.strip_prefix("x-etcd-index: ")?.parse().ok()).last();
    let body = stream.lines().map(Result::unwrap).find(|line| line.starts_with('{'));
    (serde_json::from_str(&body.expect("a body")).unwrap(), index.expect("an index"))
}

/// A loop around curl, which lists again after error 401.
struct Follower {
    host: String,
    keys: BTreeSet<String>,
    index: u64,
}

impl Follower {
    fn list(host: String) -> Follower {
        let (body, index) = get_once(&host, "d?recursive=true");
        let nodes = body["node"]["nodes"].as_array().unwrap().iter();
        let keys = nodes.map(|node| node["key"].as_str().unwrap().to_owned()).collect();
        Follower { host, keys, index }
    }

    /// Times out if a watch waits although a key is missing.
    fn catch_up(&mut self, wanted: &BTreeSet<String>) {
        for _ in 0..=wanted.len() {
            if self.keys == *wanted {
                return;
            }
            let (body, _) = get_once(&self.host, &format!("{}&wait=true", after(self.index)));
            if let Some(key) = body["node"]["key"].as_str() {
                self.keys.insert(key.to_owned());
                self.index = body["node"]["modifiedIndex"].as_u64().unwrap();
            } else {
                assert_eq!(body["errorCode"], 401, "{body}");
                *self = Follower::list(self.host.clone());
            }
        }
        panic!("the watcher stays at {:?}", self.keys);
    }
}

#[test]
fn slow_watchers_and_watchers_that_fail_over_learn_of_all_keys() {
    let cluster = Cluster::start(Protocol::Caspaxos, 3);
    let mut wanted = BTreeSet::from([register(&cluster, "first")]);
    let [mut quick, mut busy, mut moved] = [0, 0, 1].map(|at| Follower::list(cluster.host(at)));
    for name in ["a", "b", "c"] {
        wanted.insert(register(&cluster, name));
        quick.catch_up(&wanted);
    }
    busy.catch_up(&wanted);
    moved.host = cluster.host(0);
    moved.catch_up(&wanted);
}

#[test]
fn the_index_of_a_current_listing_waits_at_any_node() {
    let cluster = Cluster::start(Protocol::Caspaxos, 3);
    register(&cluster, "first");
    let listed = Follower::list(cluster.host(1)).index;
    assert!(i32::try_from(listed + 1).is_ok(), "{listed}");
    let mut watcher = Watcher::open(&cluster, &after(listed));
    let key = register(&cluster, "a");
    assert_eq!(watcher.next().unwrap()["node"]["key"], key);
}

/// Without the listing, a node cannot tell a key that never existed from one that was collected.
#[test]
fn a_watch_of_an_absent_key_waits_only_where_the_listing_is_known() {
    let cluster = Cluster::start(Protocol::Caspaxos, 3);
    register(&cluster, "first");
    let target = format!("d/absent?waitIndex={}", Follower::list(cluster.host(0)).index + 1);
    let status = |node| Watcher::connect(&cluster.host(node)).request(&target, "").status();
    assert_eq!([status(0), status(1)], [200, 400]);
}

#[test]
fn only_a_direct_connection_resumes_from_the_index_of_an_event() {
    let cluster = Cluster::start(Protocol::Caspaxos, 1);
    let mut kept = Watcher::open(&cluster, "d?recursive=true");
    for key in ["a", "b", "c"].map(|name| register(&cluster, name)) {
        assert_eq!(kept.next().unwrap()["node"]["key"], key);
        assert_eq!(kept.next(), None);
        assert_eq!(kept.request(&after(1), "").status(), 200);
    }
    assert_eq!(Watcher::connect(&cluster.host(0)).request(&after(1), "").status(), 400);
    register(&cluster, "d");
    assert_eq!(kept.by_ref().count(), 1);
    // The proxy may have passed that event on to another client.
    assert_eq!(kept.request(&after(1), "X-Forwarded-For: 192.0.2.1\r\n").status(), 400);
}

#[test]
fn a_client_that_repeats_an_outdated_index_does_not_spin() {
    let cluster = Cluster::start(Protocol::Caspaxos, 1);
    let outdated = index(&send(&cluster, "GET d?recursive=true"));
    register(&cluster, "a");
    let paced = |target: String| {
        let began = Instant::now();
        let response = get_once(&cluster.host(0), &format!("{target}&wait=true"));
        assert!(began.elapsed() >= Duration::from_millis(400), "{target}");
        response
    };
    assert_eq!(paced(format!("d/a?waitIndex={outdated}")).0["node"]["key"], "/d/a");
    let (error, current) = paced(after(outdated));
    assert_eq!(error["errorCode"], 401);
    // Some clients go on from the error's index.
    Watcher::open(&cluster, &after(current));
}
