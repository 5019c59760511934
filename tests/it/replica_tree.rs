//! Forwarded writes, large deletes and TTLs on real Raft nodes.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::support::{Cluster, FORM, Protocol, get, request, request_with, wait_until, write};

/// Retries a v2 request through elections, under one idempotency key.
fn v2(method: &str, node_url: &str, path: &str) -> Value {
    let (url, mut body) = (format!("{node_url}/v2/keys/{path}"), Value::Null);
    let id = format!("{method}-{}", xxhash_rust::xxh3::xxh3_64(path.as_bytes()));
    wait_until("a request has a result", || {
        let form = (method == "PUT").then_some((FORM, &b""[..]));
        let response = request_with(method, &url, &[("Idempotency-Key", &id)], form).unwrap();
        body = response.json();
        ![408, 503, 504].contains(&response.status)
    });
    body
}

#[test]
fn a_follower_reads_the_write_that_it_forwarded() {
    // After this long a follower responds even if it has not applied the write.
    const APPLY_TIMEOUT: Duration = Duration::from_secs(1);
    let cluster = Cluster::replicas(json!({}));
    let leader = cluster.leader().unwrap();
    let (mut round, mut checked) = (0, 0);
    wait_until("enough writes were read back", || {
        round += 1;
        let (url, value) = (cluster.url((leader + 1 + round % 2) % 3), round.to_string());
        let began = Instant::now();
        if round % 4 < 2 {
            write(&format!("{url}/k{round}"), value.as_bytes());
        } else {
            v2("PUT", &url, &format!("k{round}?value={value}"));
        }
        if began.elapsed() < APPLY_TIMEOUT {
            assert_eq!(v2("GET", &url, &format!("k{round}?quorum=false"))["node"]["value"], value);
            checked += 1;
        }
        checked == 24
    });
}

#[test]
fn a_new_leader_continues_the_countdown() {
    let mut cluster = Cluster::replicas(json!({}));
    let leader = cluster.leader().unwrap();
    let followers = [1, 2].map(|step| cluster.url((leader + step) % 3));
    let ttl = |url: &String| v2("GET", url, "long?quorum=true")["node"]["ttl"].as_u64().unwrap();
    v2("PUT", &followers[0], "long?value=v&ttl=1000");
    wait_until("the followers count down", || followers.iter().all(|url| ttl(url) < 1000));
    let sent = Instant::now();
    assert_eq!(v2("PUT", &followers[0], "short?value=v&ttl=1")["node"]["ttl"], 1);
    cluster.kill(leader);
    assert!(followers.iter().all(|url| ttl(url) < 1000));
    wait_until("the key expires", || v2("GET", &followers[0], "short")["errorCode"] == 100);
    assert!(sent.elapsed() >= Duration::from_secs(1));
}

#[test]
fn a_large_recursive_delete_survives_a_restart() {
    // The names of the records and leases take about ten commits to remove.
    const KEYS: usize = 1_088;
    const WRITERS: usize = 16;
    let mut cluster = Cluster::start(Protocol::Raft, 1);
    let url = &cluster.url(0);
    let name = |number: usize| format!("big/{number:04000}/x");
    std::thread::scope(|scope| {
        for writer in 0..WRITERS {
            scope.spawn(move || {
                for number in (writer..KEYS).step_by(WRITERS) {
                    let written = v2("PUT", url, &format!("{}?value=v&ttl=9999", name(number)));
                    assert_eq!(written["action"], "set", "{written}");
                }
            });
        }
    });
    v2("PUT", url, "big0?value=kept");
    let deleted = v2("DELETE", url, "big?recursive=true");
    assert_eq!(deleted["node"]["modifiedIndex"], KEYS + 2, "{deleted}");
    cluster.kill(0);
    cluster.launch(0);
    cluster.wait_ready(0);
    let left = v2("GET", url, "?recursive=true&quorum=true");
    let left = left["node"]["nodes"].as_array().unwrap().iter().map(|node| &node["key"]);
    assert_eq!(Vec::from_iter(left), ["/big0"]);
    assert_eq!(get(&format!("{url}/v2/keys/{}?quorum=false", name(0))).status, 404);
}

#[test]
fn an_index_floor_clears_the_watch_history() {
    let cluster = Cluster::start(Protocol::Raft, 1);
    let url = &cluster.url(0);
    v2("PUT", url, "k?value=v");
    let floor = Some(("application/json", &br#"{"index":1000}"#[..]));
    let raise = || request("POST", &format!("{url}/v2/admin/index-floor"), floor).unwrap();
    wait_until("the floor is raised", || raise().status < 300);
    assert_eq!(v2("GET", url, "k?wait=true&waitIndex=5")["errorCode"], 401);
}
