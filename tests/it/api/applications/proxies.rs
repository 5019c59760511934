//! Watches and locks behind proxies that hold responses back, and errors that end their retries.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use client::{Connection, Retries};
use tokio::time::timeout;

use super::{output, run, spawn};
use crate::support::{
    Cluster, Protocol, REFUSING_ADDRESS, TIMEOUT, file_at, own_address, wait_for_end, wait_for_log,
    wait_until,
};

on_both_protocols! {
    a_watcher_works_through_a_buffering_proxy
    waiting_ends_when_the_cluster_is_replaced
}

/// Starts a proxy that passes only complete responses on, and returns its URL. `relay` gets each
/// request and a function that forwards it, and returns the response.
fn proxy<R>(host: String, relay: R) -> String
where
    R: Fn(&str, &dyn Fn() -> io::Result<String>) -> io::Result<String> + Send + Sync + 'static,
{
    let listener = TcpListener::bind((own_address(), 0)).unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let serve = Arc::new(move |mut client: TcpStream| {
        let request = read_request(&client)?.replacen("\r\n", "\r\nconnection: close\r\n", 1);
        let forward = || {
            let mut node = TcpStream::connect(&host)?;
            node.write_all(request.as_bytes())?;
            io::read_to_string(node)
        };
        client.write_all(relay(&request, &forward)?.as_bytes())
    });
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let serve = serve.clone();
            thread::spawn(move || serve(client));
        }
    });
    url
}

fn read_request(client: &TcpStream) -> io::Result<String> {
    let (mut client, mut request) = (BufReader::new(client), String::new());
    while !request.ends_with("\r\n\r\n") && client.read_line(&mut request)? > 0 {}
    let length = request.lines().find_map(|line| line.strip_prefix("content-length: "));
    let length = length.map_or(0, |length| length.parse().unwrap());
    client.take(length).read_to_string(&mut request)?;
    Ok(request)
}

/// A connection that soon gives up on a request, but never on the cluster.
pub fn impatient(url: &str) -> Connection {
    let retries = Retries { tries: u32::MAX, within: TIMEOUT };
    Connection::new(url, Duration::from_secs(1)).with_retries(Some(retries))
}

/// Kills the only node, and starts an empty cluster at its address.
fn replace(cluster: &mut Cluster) -> Cluster {
    cluster.kill(0);
    let file = file_at(&cluster.address, cluster.protocol, 1);
    Cluster::of_file(cluster.protocol, &file, cluster.address.clone())
}

#[test]
fn streams_ask_proxies_not_to_buffer() {
    let cluster = Cluster::start(Protocol::Raft, 1);
    let v2 = ureq::get(format!("{}/v2/keys/k?wait=true&stream=true", cluster.url(0))).call();
    assert_eq!(v2.unwrap().headers()["x-accel-buffering"], "no");
    wait_until("v3 is served", || {
        let v3 = ureq::post(format!("{}/v3/watch", cluster.url(0)));
        let v3 = v3.send(r#"{"create_request":{"key":"aw=="}}"#);
        v3.inspect(|v3| assert_eq!(v3.headers()["x-accel-buffering"], "no")).is_ok()
    });
}

fn a_watcher_works_through_a_buffering_proxy(protocol: Protocol) {
    let cluster = Cluster::start(protocol, 1);
    let url = proxy(cluster.host(0), |_, forward| forward());
    actix::System::new().block_on(async {
        let mut watcher = impatient(&url).watch_directory("d").await.unwrap();
        for key in ["d/a", "d/b"] {
            run(&cluster, &format!("put {key} v"));
        }
        for _ in 0..2 {
            timeout(TIMEOUT, watcher.next()).await.unwrap().unwrap();
        }
        assert!(watcher.entries().map(|entry| &entry.key).eq(["d/a", "d/b"]));
    });
}

#[actix::test]
async fn a_watcher_notices_a_restore_under_the_same_cluster_id() {
    let mut old = Cluster::start(Protocol::Raft, 1);
    let url = proxy(old.host(0), |_, forward| Ok(forward()?.replace("x-etcd-cluster-id", "x-id")));
    let mut store = Connection::new(&old.url(0), TIMEOUT);
    for _ in 0..20 {
        store.set("k", "old").await.unwrap();
    }
    let mut watcher = impatient(&url).watch("k").await.unwrap();
    let new = replace(&mut old);
    run(&new, "put k restored");
    let change = timeout(TIMEOUT, watcher.next()).await.unwrap().unwrap();
    assert_eq!(change.entry.value, "restored");
}

#[actix::test]
async fn a_renewal_counts_although_the_next_has_begun() {
    const TTL: Duration = Duration::from_secs(300);
    let cluster = Cluster::start(Protocol::Caspaxos, 1);
    let arrivals = Arc::new(Mutex::new(Vec::new()));
    let seen = arrivals.clone();
    let url = proxy(cluster.host(0), move |request, forward| {
        if !request.contains("refresh=true") {
            return forward();
        }
        let count = || seen.lock().unwrap().len();
        seen.lock().unwrap().push(Instant::now());
        let (own, response) = (count(), forward());
        // The last one is never followed by another.
        let began = Instant::now();
        while count() == own && began.elapsed() < TIMEOUT {
            thread::park_timeout(Duration::from_millis(10));
        }
        response
    });
    let mut lock = impatient(&url).lock("l", "v", TTL);
    timeout(TIMEOUT, lock.acquire()).await.unwrap().unwrap();
    let lease = timeout(TIMEOUT, lock.renewed()).await.unwrap().unwrap();
    let arrivals = arrivals.lock().unwrap();
    let last_confirmed = arrivals[arrivals.len() - 2];
    assert!(lease.valid_until.into_std() <= last_confirmed + TTL / 10 * 9);
}

#[test]
fn a_denied_permission_is_not_retried() {
    let address = own_address();
    let file = file_at(&address, Protocol::Caspaxos, 1);
    let cluster = Cluster::prepare(Protocol::Caspaxos, &file, address);
    for url in [cluster.url(0), cluster.admin_url(0)] {
        let listener = TcpListener::bind(url.trim_start_matches("http://")).unwrap();
        thread::spawn(move || {
            let denial = b"HTTP/1.1 403 No\r\nconnection: close\r\ncontent-length: 0\r\n\r\n";
            for mut client in listener.incoming().flatten() {
                let _ = read_request(&client).and_then(|_| client.write_all(denial));
            }
        });
    }
    for (line, code) in [("watch k", 2), ("elect k v", 2), ("acceptors wipe a1", 3)] {
        let output = output(&cluster, line);
        let error = crate::support::without_cluster_name(&String::from_utf8_lossy(&output.stderr));
        assert_eq!(output.status.code(), Some(code), "{line}: {error}");
        assert!(error.contains("403") && error.lines().count() == 1, "{line}: {error}");
    }
}

fn waiting_ends_when_the_cluster_is_replaced(protocol: Protocol) {
    let mut old = Cluster::start(protocol, 1);
    let mut leader = spawn(&old, "elect e a --ttl 300 -- echo leading; exec sleep 300");
    wait_for_log(&leader, "leading");
    let watches = Arc::new(AtomicUsize::new(0));
    let seen = watches.clone();
    let url = proxy(old.host(0), move |request, forward| {
        seen.fetch_add(request.contains("wait=true").into(), Ordering::Relaxed);
        forward()
    });
    let standby = spawn(&old, &format!("elect e b --endpoints {url}"));
    let observer = spawn(&old, "elect e --observe");
    let nodes = format!("{REFUSING_ADDRESS},{}", old.host(0));
    let watch = spawn(&old, &format!("watch e --initial --endpoints {nodes}"));
    wait_for_log(&observer, "\ta\n");
    wait_for_log(&watch, "set\te");
    wait_until("the standby waits", || watches.load(Ordering::Relaxed) > 0);
    let _new = replace(&mut old);
    assert_eq!(wait_for_end(&mut leader).code(), Some(75), "{}", leader.log());
    wait_for_log(&leader, "rejected");
    for mut process in [standby, observer, watch] {
        assert_eq!(wait_for_end(&mut process).code(), Some(1), "{}", process.log());
        wait_for_log(&process, "cluster ID mismatch");
    }
}
