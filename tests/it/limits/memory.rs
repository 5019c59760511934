//! The memory budget, judged by its own accounting. A campaign repeats the tests at the default
//! size and also measures the process.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::time::Duration;

use bytes::Bytes;
use client::v3::Client;
use etcd_proto::watch_request::RequestUnion;
use etcd_proto::{
    LeaseGrantRequest, LeaseKeepAliveRequest, RangeRequest, WatchCreateRequest, WatchRequest,
};
use futures::future::{join_all, select_all};
use peer::{BATCH_CONTENT_TYPE, BATCH_PATH};
use prost::Message;
use serde_json::json;

use crate::support::campaign::{is_campaign, judge, rounds};
use crate::support::{
    Cluster, Protocol, TIMEOUT, file_at, get, own_address, put, wait_until, write,
};

on_both_protocols! {
    unread_responses_stay_within_their_share;
    once:
    incomplete_bodies_stay_within_their_share
}

const MIB: usize = 1 << 20;

fn start(protocol: Protocol, budget_mib: usize) -> Cluster {
    let address = own_address();
    let mut file = file_at(&address, protocol, 1);
    file["memory_budget_mib"] = json!(budget_mib);
    let cluster = Cluster::of_file(protocol, &file, address);
    assert_eq!(metric(&cluster, "gryadka_memory_budget_bytes"), budget_mib * MIB);
    let line = format!("{budget_mib} MiB (configured)");
    cluster.wait_for_log(0, &line);
    cluster
}

fn metric(cluster: &Cluster, series: &str) -> usize {
    let metrics = get(&format!("{}/metrics", cluster.url(0)));
    let value = metrics.text().lines().find_map(|line| line.strip_prefix(series));
    value.expect(series).trim().parse().unwrap()
}

fn share(cluster: &Cluster, share: &str, name: &str) -> usize {
    metric(cluster, &format!("gryadka_memory_{name}{{share=\"{share}\"}}"))
}

/// Waits until all but those of `count` requests that fit into a share have been held back.
fn wait_until_full(cluster: &Cluster, name: &str, count: usize, each_bytes: usize) {
    let limit_bytes = share(cluster, name, "limit_bytes");
    let excess = count.checked_sub(limit_bytes / each_bytes).expect("more than fit");
    wait_until("the excess is held back", || {
        // A request stops waiting when a slow reader is disconnected for it, perhaps between two looks.
        share(cluster, name, "rejected_total") + share(cluster, name, "waiting") >= excess
            || cluster.log(0).contains("others wait for their memory")
    });
    assert!((limit_bytes / 2..=limit_bytes).contains(&share(cluster, name, "peak_bytes")));
}

fn wait_until_free(cluster: &Cluster, name: &str) {
    wait_until("the share is free", || share(cluster, name, "used_bytes") == 0);
}

fn send(cluster: &Cluster, port: u16, bytes: &[u8]) -> TcpStream {
    let mut stream = TcpStream::connect((&*cluster.address, port)).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    // The node does not read the body of a waiting request.
    stream.set_write_timeout(Some(Duration::from_millis(rounds(60_000, 10)))).unwrap();
    let _ = stream.write_all(bytes);
    stream
}

fn incomplete_bodies_stay_within_their_share(protocol: Protocol) {
    let mut cluster = start(protocol, rounds(64, 1024));
    let (count, before_bytes) = (rounds(20, 300), cluster.node(0).memory_bytes());
    for (port, name, request, content_type) in [
        (8001, "requests", "PUT /k".into(), "application/octet-stream"),
        (8101, "peers", format!("POST {BATCH_PATH}"), BATCH_CONTENT_TYPE),
    ] {
        let headers = format!("Host: x\r\nContent-Type: {content_type}\r\nContent-Length: {MIB}");
        let part = "x".repeat(rounds(20_000, MIB - 1));
        let part = format!("{request} HTTP/1.1\r\n{headers}\r\n\r\n{part}");
        let slow = Vec::from_iter((0..count).map(|_| send(&cluster, port, part.as_bytes())));
        wait_until_full(&cluster, name, count, MIB);
        write(&format!("{}/small", cluster.url(0)), b"passes");
        if is_campaign() {
            let grown_bytes = cluster.node(0).memory_bytes().saturating_sub(before_bytes);
            judge(&format!("incomplete bodies of {name}, MiB"), grown_bytes >> 20, 384);
        }
        drop(slow);
        wait_until_free(&cluster, name);
    }
    assert_eq!(put(&format!("{}/k", cluster.url(0)), &vec![b'x'; MIB]).status, 204);
}

/// Reads just enough that the node does not disconnect a client for reading nothing. Once the result
/// is dropped, the connection closes after the current read.
fn read_slowly(mut stream: TcpStream) -> Sender<()> {
    let (stop, stopped) = channel();
    std::thread::spawn(move || {
        while stream.read_exact(&mut vec![0; MIB / 8]).is_ok()
            && stopped.recv_timeout(Duration::from_secs(2)) == Err(RecvTimeoutError::Timeout)
        {
        }
    });
    stop
}

fn unread_responses_stay_within_their_share(protocol: Protocol) {
    crate::support::deadlines::lengthen();
    let mut cluster = start(protocol, rounds(64, 1024));
    // More than the sockets buffer.
    let (url, values, count) = (cluster.url(0), rounds(12, 16), rounds(4, 60));
    for number in 0..values {
        write(&format!("{url}/large/{number}"), &vec![b'x'; MIB]);
    }
    let before_bytes = cluster.node(0).memory_bytes();
    let request = b"GET /v2/keys/large HTTP/1.1\r\nHost: x\r\n\r\n";
    let mut lazy = Vec::new();
    // One at a time, so that none is rejected while waiting to be built.
    for _ in 0..count {
        wait_until("a further slow reader is served", || {
            let stream = send(&cluster, 8001, request);
            let status = BufReader::new(&stream).lines().next().unwrap().unwrap();
            lazy.push(read_slowly(stream));
            status == "HTTP/1.1 200 OK"
        });
    }
    let responses = |name| share(&cluster, "read_responses", name);
    wait_until("each holds only a window", || responses("used_bytes") <= count * MIB / 4);
    assert!(count * values * MIB > responses("limit_bytes"));
    assert!((values * MIB..=responses("limit_bytes")).contains(&responses("peak_bytes")));
    assert!(!cluster.log(0).contains("closing a connection"));
    write(&format!("{url}/small"), b"passes");
    assert_eq!(get(&format!("{url}/small")).text(), "passes");
    if is_campaign() {
        let grown_bytes = cluster.node(0).memory_bytes().saturating_sub(before_bytes);
        judge("60 responses of 16 MiB that nobody reads, MiB", grown_bytes >> 20, 640);
    }
    drop(lazy);
    wait_until_free(&cluster, "read_responses");
    wait_until_free(&cluster, "listings");
}

/// Starts a gRPC call with these bytes, and ends its request unless they are `incomplete`.
async fn call(
    sender: &h2::client::SendRequest<Bytes>,
    url: &str,
    bytes: Bytes,
    incomplete: bool,
) -> (h2::client::ResponseFuture, h2::SendStream<Bytes>) {
    let request = http::Request::post(url).header("content-type", "application/grpc");
    let mut sender = sender.clone().ready().await.unwrap();
    let (response, mut body) = sender.send_request(request.body(()).unwrap(), false).unwrap();
    body.send_data(bytes, !incomplete).unwrap();
    (response, body)
}

async fn connect(cluster: &Cluster) -> h2::client::SendRequest<Bytes> {
    let socket = tokio::net::TcpStream::connect(cluster.host(0)).await.unwrap();
    socket.set_nodelay(true).unwrap();
    let mut builder = h2::client::Builder::new();
    builder.initial_connection_window_size(1 << 30);
    let (sender, connection) = builder.handshake(socket).await.unwrap();
    tokio::spawn(connection);
    sender
}

/// Waits for a condition while this thread keeps running the client's connection.
async fn until_waiting(cluster: &Cluster, name: &str) {
    let started = std::time::Instant::now();
    while share(cluster, name, "waiting") + share(cluster, name, "rejected_total") == 0 {
        assert!(started.elapsed() < TIMEOUT, "nothing waits for {name}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test]
async fn v3_reads_beyond_the_budget_wait_and_are_all_served() {
    let cluster = start(Protocol::Raft, 64);
    let client = Client::connect(&cluster.url(0)).await.unwrap();
    client.put("large", vec![7; MIB]).await.unwrap();
    let range = RangeRequest { key: "large".into(), ..Default::default() }.encode_to_vec();
    let range = Bytes::from([&[0, 0, 0, 0, range.len() as u8][..], &range].concat());
    let (sender, url) = (connect(&cluster).await, cluster.url(0) + "/etcdserverpb.KV/Range");
    let calls = join_all((0..60).map(|_| call(&sender, &url, range.clone(), false))).await;
    until_waiting(&cluster, "read_responses").await;
    client.put("small", "passes").await.unwrap();
    assert!(client.get("small").await.unwrap().is_some());

    let read = async |(response, _): (h2::client::ResponseFuture, _)| {
        let (mut body, mut bytes) = (response.await.unwrap().into_body(), 0);
        while let Some(data) = body.data().await.transpose().unwrap() {
            body.flow_control().release_capacity(data.len()).unwrap();
            bytes += data.len();
        }
        bytes
    };
    assert!(join_all(calls.into_iter().map(read)).await.iter().all(|bytes| *bytes > MIB));
    assert!(share(&cluster, "read_responses", "peak_bytes") <= 32 * MIB);
    wait_until_free(&cluster, "read_responses");
}

#[tokio::test]
async fn a_second_list_neither_waits_for_a_slow_reader_nor_disconnects_it() {
    let cluster = start(Protocol::Raft, 64);
    let client = Client::connect(&cluster.url(0)).await.unwrap();
    for number in 0..8 {
        client.put(format!("k{number}"), vec![number; MIB]).await.unwrap();
    }
    let all = RangeRequest { key: "k".into(), range_end: "l".into(), ..Default::default() };
    let message = [vec![0, 0, 0, 0, all.encoded_len() as u8], all.encode_to_vec()].concat();
    let url = cluster.url(0) + "/etcdserverpb.KV/Range";
    let (response, _request) = call(&connect(&cluster).await, &url, message.into(), false).await;
    let mut slow = response.await.unwrap().into_body();
    let expected = client.call(all).await.unwrap().kvs;
    let mut bytes = Vec::new();
    while let Some(data) = slow.data().await.transpose().unwrap() {
        slow.flow_control().release_capacity(data.len()).unwrap();
        bytes.extend_from_slice(&data);
    }
    assert!(etcd_proto::RangeResponse::decode(&bytes[5..]).unwrap().kvs == expected);
    wait_until_free(&cluster, "read_responses");
}

#[tokio::test]
async fn stalled_watchers_do_not_keep_another_of_their_client_from_catching_up() {
    const STALLED: usize = 40;
    const VALUE_BYTES: usize = 400_000;
    const EVENTS: usize = 8;
    let cluster = start(Protocol::Raft, 64);
    let client = Client::connect(&cluster.url(0)).await.unwrap();
    for _ in 0..EVENTS {
        client.put("k", vec![7; VALUE_BYTES]).await.unwrap();
    }
    let create = WatchCreateRequest { key: "k".into(), start_revision: 1, ..Default::default() };
    let watch = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create.clone())) };
    let message = [vec![0, 0, 0, 0, watch.encoded_len() as u8], watch.encode_to_vec()].concat();
    let url = cluster.url(0) + "/etcdserverpb.Watch/Watch";
    let stall = async |_| {
        let sender = connect(&cluster).await;
        let (response, request) = call(&sender, &url, message.clone().into(), true).await;
        (response.await.unwrap(), request)
    };
    let stalled = join_all((0..STALLED).map(stall)).await;
    let stalled_bytes = STALLED * VALUE_BYTES;
    wait_until("they hold their pages", || share(&cluster, "pool", "used_bytes") >= stalled_bytes);

    let (mut watch, mut events) = (client.watch(create).await.unwrap(), 0);
    while events < EVENTS {
        let response = tokio::time::timeout(TIMEOUT, watch.next()).await.expect("an event");
        events += response.unwrap().events.len();
    }
    drop(stalled);
}

#[tokio::test]
async fn v3_requests_beyond_the_budget_keep_out_neither_renewals_nor_small_requests() {
    let cluster = start(Protocol::Raft, 64);
    let client = Client::connect(&cluster.url(0)).await.unwrap();
    client.call(LeaseGrantRequest { id: 1, ttl: 9000 }).await.unwrap();
    let (sender, url) = (connect(&cluster).await, cluster.url(0) + "/etcdserverpb.KV/Put");
    let prefix = Bytes::from([&[0][..], &(MIB as u32).to_be_bytes()].concat());
    let slow = join_all((0..20).map(|_| call(&sender, &url, prefix.clone(), true))).await;
    until_waiting(&cluster, "requests").await;
    client.put("small", "passes").await.unwrap();
    let mut renewals = client.open(LeaseKeepAliveRequest { id: 1 }).await.unwrap();
    assert_eq!(renewals.next().await.unwrap().ttl, 9000);
    assert!((9 * MIB..=10 * MIB).contains(&share(&cluster, "requests", "peak_bytes")));

    // Waiting calls that have sent a whole window overflow the backlog, and the excess fails.
    let part = Bytes::from([&prefix[..], &[0; 200_000]].concat());
    let mut waiting = join_all((0..300).map(|_| call(&sender, &url, part.clone(), true))).await;
    let (failed, ..) = select_all(waiting.iter_mut().map(|(response, _)| response)).await;
    assert_eq!(failed.unwrap().headers()["grpc-status"], "8");
    assert!(share(&cluster, "backlog", "peak_bytes") <= 32 * MIB);
    renewals.send(LeaseKeepAliveRequest { id: 1 }).await.unwrap();
    assert_eq!(renewals.next().await.unwrap().ttl, 9000);

    drop((slow, waiting));
    // Another thread may serve their connection. This task must yield for it to send the resets.
    let dropped = std::time::Instant::now();
    while share(&cluster, "requests", "used_bytes") + share(&cluster, "backlog", "used_bytes") > 0 {
        assert!(dropped.elapsed() < TIMEOUT, "the canceled calls keep their memory");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    // The same client's largest write fits again, and needs several flow-control windows.
    client.put("large", vec![7; 1_500_000]).await.unwrap();
    wait_until_free(&cluster, "requests");
}
