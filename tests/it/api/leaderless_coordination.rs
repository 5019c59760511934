//! TTLs, watches and recursive deletes on CASPaxos, with embedded and Redis acceptors.

use std::time::{Duration, Instant};

use serde_json::{Value, json};
use ureq::http::Response;
use ureq::{Agent, Body};

use crate::support::redis_server::RedisServer;
use crate::support::{
    Answer, Cluster, FORM, Protocol, file_at, move_to_redis, own_address, request_with, wait_until,
};

/// A client of one node that keeps its connection for reads and watches.
struct Client {
    agent: Agent,
    base: String,
}

impl Client {
    fn at(cluster: &Cluster, node: usize) -> Client {
        let timeout = Some(Duration::from_secs(60));
        let config = Agent::config_builder().http_status_as_error(false).timeout_global(timeout);
        Client { agent: config.build().into(), base: format!("{}/v2/keys", cluster.url(node)) }
    }

    /// Returns after the headers, when a watch is established.
    fn get(&self, path: &str) -> Response<Body> {
        let mut response = None;
        wait_until(path, || {
            let sent = self.agent.get(format!("{}/{path}", self.base)).call();
            response.insert(sent.unwrap()).status() != 503
        });
        response.unwrap()
    }

    fn send(&self, method: &str, path: &str, id: &str) -> Answer {
        let (url, mut answer) = (format!("{}/{path}", self.base), None);
        let body = (method == "PUT").then_some((FORM, &b""[..]));
        wait_until(path, || {
            let sent = request_with(method, &url, &[("Idempotency-Key", id)], body);
            ![503, 504].contains(&answer.insert(sent.unwrap()).status)
        });
        answer.unwrap()
    }

    fn write(&self, method: &str, path: &str) -> Value {
        let answer = self.send(method, path, &rand::random::<u64>().to_string());
        assert!(answer.status < 300, "{path}: {}", answer.text());
        answer.json()
    }

    /// The index and the cursor of a listing.
    fn list(&self, name: &str) -> (u64, String) {
        let response = self.get(&format!("{name}?recursive=true"));
        let header = |name| response.headers()[name].to_str().unwrap().to_owned();
        let position = (header("x-etcd-index").parse().unwrap(), header("x-gryadka-cursor"));
        body(response);
        position
    }
}

fn body(response: Response<Body>) -> Value {
    serde_json::from_slice(&response.into_body().read_to_vec().unwrap()).unwrap()
}

fn index(event: &Value) -> u64 {
    event["node"]["modifiedIndex"].as_u64().unwrap_or_else(|| panic!("{event}"))
}

fn summary(event: &Value) -> Value {
    json!([event["action"], event["node"]["key"], event["node"]["value"]])
}

fn ttls_are_shown_refreshed_and_cleared([a, b, c]: &[Client; 3]) {
    let created = a.send("PUT", "t/k?value=v&ttl=1000&prevExist=false", "first").json();
    let repeated = b.send("PUT", "t/k?value=v&ttl=1000&prevExist=false", "first").json();
    assert_eq!((index(&repeated), summary(&repeated)), (index(&created), summary(&created)));
    assert_eq!(b.send("PUT", "t/k?value=v&ttl=9&prevExist=false", "first").status, 422);
    let wait = format!("t/k?wait=true&waitIndex={}", index(&created) + 1);
    let before_refresh = c.get(&wait);
    assert_eq!(b.write("PUT", "t/k?refresh=true&ttl=9000")["node"]["value"], "v");
    for node in [&body(a.get("t/k"))["node"], &body(b.get("t"))["node"]["nodes"][0]] {
        assert!((1001..=9000).contains(&node["ttl"].as_u64().unwrap()), "{node}");
    }
    let after_refresh = b.get(&wait);
    a.write("PUT", "t/k?value=w&prevExist=true");
    for watch in [before_refresh, after_refresh] {
        assert_eq!(summary(&body(watch)), json!(["update", "/t/k", "w"]));
    }
    assert_eq!(body(c.get("t/k"))["node"].get("ttl"), None);
    assert_eq!(a.send("PUT", "t/absent?refresh=true&ttl=5", "absent").status, 404);
}

/// Patroni passes the index of a listing, which the leader key may never reach.
fn a_key_watch_resumes_from_a_listing([a, b, c]: &[Client; 3]) {
    a.write("PUT", "p/leader?value=one&ttl=1000");
    (0..8).for_each(|n| drop(a.write("PUT", &format!("p/status?value={n}"))));
    let wait = || format!("p/leader?wait=true&waitIndex={}", b.list("p").0);
    let watch = b.get(&wait());
    a.write("PUT", "p/leader?value=one&prevValue=one&ttl=1000");
    assert_eq!(body(watch)["action"], "compareAndSwap");
    let listed_before = wait();
    a.write("DELETE", "p/leader?prevValue=one");
    assert_eq!(body(b.get(&listed_before))["action"], "compareAndDelete");
    // This node has not seen the listing.
    assert_eq!(body(c.get(&listed_before))["action"], "compareAndDelete");
}

/// All new keys have the same index, which is below that of the listing.
fn a_prefix_watch_resumes_by_index_on_its_connection([writer, _, kept]: &[Client; 3]) {
    let name = "kept";
    (0..4).for_each(|n| drop(writer.write("PUT", &format!("{name}/old?value={n}"))));
    let mut last = kept.list(name).0;
    for batch in [&["a", "b", "c"][..], &["d"], &["old"], &["e"]] {
        batch
            .iter()
            .for_each(|key| drop(writer.write("PUT", &format!("{name}/{key}?value={key}"))));
        let mut seen = Vec::new();
        for _ in batch {
            let path = format!("{name}?wait=true&recursive=true&waitIndex={}", last + 1);
            let event = body(kept.get(&path));
            last = index(&event);
            // An application may read the directory between two events.
            kept.list(name);
            seen.push(event["node"]["value"].as_str().unwrap().to_owned());
        }
        seen.sort();
        assert_eq!(seen, batch);
    }
    let unknown = kept.get(&format!("{name}?wait=true&recursive=true&waitIndex=777"));
    assert_eq!(body(unknown)["errorCode"], 401);
}

fn a_cursor_shows_a_recursive_delete_at_another_node([a, b, c]: &[Client; 3]) {
    for key in ["r/a", "r/b/c", "r/_hidden", "rx"] {
        a.write("PUT", &format!("{key}?value=v"));
    }
    let (mut cursor, mut deleted) = (a.list("r").1, Vec::new());
    assert_eq!(b.send("DELETE", "r?recursive=true", "once").status, 400);
    wait_until("the directory is deleted", || {
        let url = format!("{}/r?recursive=true", b.base);
        [200, 404].contains(&request_with("DELETE", &url, &[], None).unwrap().status)
    });
    for _ in 0..2 {
        let event = body(c.get(&format!("r?wait=true&recursive=true&cursor={cursor}")));
        cursor = event["cursor"].as_str().unwrap().to_owned();
        deleted.push(summary(&event));
    }
    assert_eq!(deleted, [json!(["delete", "/r/a", null]), json!(["delete", "/r/b/c", null])]);
    assert_eq!(["r", "r/_hidden", "rx"].map(|key| c.get(key).status().as_u16()), [404, 404, 200]);
    for bad in [&cursor, "1.2.3"] {
        let rejected = c.get(&format!("other?wait=true&recursive=true&cursor={bad}"));
        assert_eq!(body(rejected)["errorCode"], 209);
    }
}

fn a_key_expires_after_its_writer_died(cluster: &mut Cluster) {
    let sent_at = Instant::now();
    let written = Client::at(cluster, 0).write("PUT", "lock?value=v&ttl=1");
    cluster.kill(0);
    let path = format!("lock?wait=true&waitIndex={}", index(&written) + 1);
    let event = body(Client::at(cluster, 1).get(&path));
    assert!(event["action"] == "expire" && event["prevNode"]["ttl"].is_null(), "{event}");
    assert!(sent_at.elapsed() >= Duration::from_secs(1));
}

fn an_unread_key_expires_after_all_nodes_restarted(cluster: &mut Cluster) {
    Client::at(cluster, 1).write("PUT", "s/unread?value=v&ttl=2");
    (1..3).for_each(|node| cluster.kill(node));
    (0..3).for_each(|node| cluster.launch(node));
    cluster.wait_ready(0);
    // Unlike a read of the key, a listing does not start its timer.
    let client = Client::at(cluster, 0);
    wait_until("the key expires", || client.get("s").status() == 404);
}

fn a_rolling_restart_continues_countdowns(cluster: &mut Cluster) {
    const TTL: u64 = 3600;
    let left = |cluster: &Cluster, node| {
        body(Client::at(cluster, node).get("quota"))["node"]["ttl"].as_u64().expect("a TTL")
    };
    Client::at(cluster, 0).write("PUT", &format!("quota?value=1&ttl={TTL}"));
    wait_until("the key has aged", || (0..3).all(|node| left(cluster, node) < TTL - 3));
    for node in 0..3 {
        cluster.kill(node);
        let restarted = Instant::now();
        cluster.launch(node);
        cluster.wait_ready(node);
        wait_until("the node has counted more than its own uptime", || {
            TTL - left(cluster, node) > restarted.elapsed().as_secs() + 1
        });
    }
}

fn coordinate(file: &Value, address: String) {
    let mut cluster = Cluster::of_file(Protocol::Caspaxos, file, address);
    let clients = [0, 1, 2].map(|node| Client::at(&cluster, node));
    ttls_are_shown_refreshed_and_cleared(&clients);
    a_key_watch_resumes_from_a_listing(&clients);
    a_prefix_watch_resumes_by_index_on_its_connection(&clients);
    a_cursor_shows_a_recursive_delete_at_another_node(&clients);
    a_rolling_restart_continues_countdowns(&mut cluster);
    a_key_expires_after_its_writer_died(&mut cluster);
    an_unread_key_expires_after_all_nodes_restarted(&mut cluster);
}

#[test]
fn with_embedded_acceptors() {
    let address = own_address();
    coordinate(&file_at(&address, Protocol::Caspaxos, 3), address);
}

#[test]
fn with_redis_acceptors() {
    let address = own_address();
    let _servers = [6381, 6382, 6383].map(|port| RedisServer::at(&address, port, &[]));
    let mut file = file_at(&address, Protocol::Caspaxos, 3);
    move_to_redis(&mut file, &address, 6381);
    coordinate(&file, address);
}
