//! Forwarded writes, large deletes and TTLs on real Raft nodes.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::support::{
    Cluster, FORM, Protocol, file_at, get, own_address, repeat_until, request, request_with,
    wait_until, write,
};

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
    repeat_until("enough writes were read back", 200, || {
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
fn the_receiving_member_decides_whether_parents_are_stored() {
    let address = own_address();
    let mut file = file_at(&address, Protocol::Raft, 3);
    file["raft"] = json!({ "implicit_directories": true });
    file["replicas"]["p3"]["settings"] = json!({ "implicit_directories": false });
    let cluster = Cluster::of_file(Protocol::Raft, &file, address);
    // The member, the request, and the top-level directories afterwards.
    for (member, method, path, expected) in [
        (0, "POST", "queue", "/queue"),
        (1, "DELETE", "queue?recursive=true", ""),
        (0, "PUT", "a/b/k", "/a"),
        (2, "DELETE", "a/b/k", ""),
        (1, "PUT", "b/k", "/b"),
        (2, "DELETE", "b/k", ""),
        (2, "PUT", "c/d/1", "/c"),
        (2, "PUT", "c/d/2", "/c"),
        (0, "DELETE", "c/d/1", "/c"),
        (1, "DELETE", "c/d/2", ""),
        (0, "PUT", "e/f?dir=true", "/e"),
        (0, "PUT", "e/f/k", "/e"),
        (1, "DELETE", "e/f/k", "/e"),
        (1, "DELETE", "e/f?dir=true", ""),
        (2, "PUT", "g/k", "/g"),
        (2, "DELETE", "g/k", "/g"),
        (0, "PUT", "h/k?ttl=1", "/g"),
    ] {
        let response = v2(method, &cluster.url(member), path);
        assert!(response["action"].is_string(), "{method} {path}: {response}");
        wait_until("no TTL is left", || v2("GET", &cluster.url(0), "h")["errorCode"] == 100);
        for url in cluster.urls() {
            let root = v2("GET", &url, "");
            let nodes = root["node"]["nodes"].as_array().into_iter().flatten();
            let names = Vec::from_iter(nodes.map(|node| node["key"].as_str().unwrap()));
            assert_eq!(names.join(" "), expected, "{url} after {method} {path}");
        }
    }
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
