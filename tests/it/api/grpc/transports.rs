//! gRPC and the JSON gateway next to the other APIs.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

use client::v3::{Client, prefix_range};
use etcd_proto::{Code, Error, PutRequest, RangeRequest, RangeStreamResponse};
use flate2::Compression;
use flate2::bufread::GzEncoder;
use prost::Message;
use serde_json::{Value, json};

use super::{ending, error, etcdctl, watch};
use crate::support::{
    Answer, Cluster, FORM, Protocol, file_at, get, own_address, program, put, request_with,
    wait_until,
};

fn post(cluster: &Cluster, path: &str, headers: &[(&str, &str)], body: &str) -> Answer {
    let url = format!("{}{path}", cluster.url(0));
    request_with("POST", &url, headers, Some((FORM, body.as_bytes()))).unwrap()
}

fn has_metric(cluster: &Cluster, parts: &[&str]) -> bool {
    let metrics = get(&format!("{}/metrics", cluster.url(0)));
    metrics.text().lines().any(|line| parts.iter().all(|part| line.contains(part)))
}

fn connect(cluster: &Cluster) -> TcpStream {
    let stream = TcpStream::connect(cluster.host(0)).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    stream.set_nodelay(true).unwrap();
    stream
}

fn read_until(stream: &mut TcpStream, expected: &[u8]) -> Vec<u8> {
    let (mut read, mut byte) = (Vec::new(), [0]);
    while !read.ends_with(expected) {
        stream.read_exact(&mut byte).unwrap();
        read.extend(byte);
    }
    read
}

/// The body of a response to [`check_health`].
const SERVING: &[u8] = b"\0\0\0\0\x02\x08\x01";

/// Opens an HTTP/2 connection with these settings, and calls Health/Check on stream 1 with the
/// fields in the order of gRPC's C core.
fn check_health(cluster: &Cluster, settings: &[u8]) -> TcpStream {
    let fields = b"\x04\x1c/grpc.health.v1.Health/Check\x40\x0a:authority\x07a:1,b:2\x83\x86\
        \x5f\x10application/grpc";
    let mut stream = connect(cluster);
    for bytes in [
        &b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"[..],
        &[0, 0, settings.len() as u8, 4, 0, 0, 0, 0, 0],
        settings,
        &[0, 0, fields.len() as u8, 1, 4, 0, 0, 0, 1],
        fields,
        b"\0\0\x05\0\x01\0\0\0\x01\0\0\0\0\0",
    ] {
        stream.write_all(bytes).unwrap();
    }
    stream
}

#[tokio::test]
async fn one_listener_serves_grpc_the_gateway_and_raw_keys() {
    let mut cluster = Cluster::start(Protocol::Raft, 1);
    assert_eq!(etcdctl(&cluster, 0, "put k v"), "OK\n");
    the_gateway_maps_messages_and_errors(&cluster);
    gateway_calls_end_when_their_client_leaves(&cluster);
    a_lock_that_times_out_leaves_the_queue(&cluster);
    pings_are_acknowledged(&cluster);
    probes_and_metrics_are_etcds(&cluster);
    let raw = format!("{}/v3/kv/range", cluster.url(0));
    assert_eq!(put(&raw, b"raw").status, 204);
    assert_eq!(get(&raw).text(), "raw");
    assert_eq!(get(&format!("{}/version", cluster.url(0))).json()["etcdcluster"], "3.7.0");
    assert!(etcdctl(&cluster, 0, "user get ann").contains("user name not found"));

    let client = Client::connect(&cluster.url(0)).await.unwrap();
    let unknown = client.call_at::<(), ()>("/etcdserverpb.KV/Unknown", ()).await;
    assert_eq!(error(unknown).code(), Code::Unimplemented);
    let mistyped = client.call_at::<u64, ()>("/etcdserverpb.KV/Put", 1).await;
    assert_eq!(error(mistyped).code(), Code::InvalidArgument);
    assert_eq!(error(client.clone().authenticate("a", "b").await), Error::AuthNotEnabled);
    sizes_are_limited_as_in_etcd(&client).await;
    wait_until("the puts are counted", || {
        has_metric(&cluster, &["_count", r#"api="v3",method="Put",outcome="done"} 4"#])
    });

    ranges_are_streamed(&client).await;
    health_is_reported(&client).await;
    requests_may_be_compressed_and_have_any_authority(&cluster).await;

    let open = watch(&client, "k").await.unwrap();
    cluster.stop(0);
    assert_eq!(ending(open).await, Error::Stopped);
}

fn the_gateway_maps_messages_and_errors(cluster: &Cluster) {
    let key = r#"{"key":"aw=="}"#;
    let expected = json!([
        { "key": "aw==", "create_revision": "2", "mod_revision": "2", "version": "1", "value": "dg==" }
    ]);
    for (header, status) in [(("origin", "http://other.test"), 403), (("if-match", "\"9\""), 400)] {
        assert_eq!(post(cluster, "/v3/kv/deleterange", &[header], key).status, status);
    }
    for path in ["/v3/kv/range", "/v3beta/kv/range", "/v3alpha/kv/range"] {
        assert_eq!(post(cluster, path, &[], key).json()["kvs"], expected);
    }
    for (path, body, status, field, code) in [
        ("/v3/kv/range", r#"{"key":"aw==","revision":9}"#, 400, "/code", Code::OutOfRange),
        ("/v3/kv/put", "{", 400, "/code", Code::InvalidArgument),
        ("/v3/lease/revoke", r#"{"ID":9}"#, 404, "/code", Code::NotFound),
        ("/v3/auth/role/add", "{}", 400, "/code", Code::InvalidArgument),
        ("/v3/auth/role/rename", "{}", 501, "/code", Code::Unimplemented),
        ("/v3/watch", "{", 400, "/error/grpc_code", Code::InvalidArgument),
    ] {
        let response = post(cluster, path, &[], body);
        assert_eq!(response.status, status, "{path}");
        assert_eq!(response.json().pointer(field), Some(&json!(code as i32)), "{path}");
    }
    let long = json!({ "compare": vec![json!({}); 100_000] }).to_string();
    assert_eq!(
        post(cluster, "/v3/kv/txn", &[], &long).json()["error"],
        Error::TooManyOps.to_string()
    );
    let renewed = post(cluster, "/v3/lease/keepalive", &[], r#"{"ID":7} {"ID":8}"#);
    let id = |line| serde_json::from_str::<Value>(line).unwrap()["result"]["ID"].take();
    assert_eq!(renewed.text().lines().map(id).collect::<Vec<_>>(), ["7", "8"]);
}

fn gateway_calls_end_when_their_client_leaves(cluster: &Cluster) {
    assert_eq!(post(cluster, "/v3/lease/grant", &[], r#"{"ID":1,"TTL":9000}"#).status, 200);
    assert_eq!(post(cluster, "/v3/lock/lock", &[], r#"{"name":"bA==","lease":1}"#).status, 200);
    let send = |path: &str, body: &str| {
        let (mut stream, length) = (connect(cluster), body.len());
        write!(stream, "POST {path} HTTP/1.1\r\nHost: x\r\nContent-Length: {length}\r\n\r\n{body}")
            .unwrap();
        stream
    };
    let mut watcher = send("/v3/watch", r#"{"create_request":{"key":"bA==","range_end":"bQ=="}}"#);
    read_until(&mut watcher, b"\"created\":true}}\n");
    let waiter = send("/v3/lock/lock", r#"{"name":"bA=="}"#);
    read_until(&mut watcher, b"create_revision");
    drop(waiter);
    read_until(&mut watcher, b"DELETE");
    drop(watcher);
    wait_until("the watch is canceled", || has_metric(cluster, &["Canceled", "Watch"]));
}

/// Lease 1 holds the lock.
fn a_lock_that_times_out_leaves_the_queue(cluster: &Cluster) {
    assert_eq!(
        post(cluster, "/v3/lease/grant", &[], r#"{"ID":2,"TTL":9e3}"#).json()["TTL"],
        "9000"
    );
    let lock = |lease, timeout| {
        let body = format!(r#"{{"name":"bA==","lease":{lease}}}"#);
        post(cluster, "/v3/lock/lock", &[("grpc-timeout", timeout)], &body).status
    };
    assert_eq!([lock(2, "soon"), lock(2, "200m")], [400, 504]);
    assert_eq!(post(cluster, "/v3/lease/revoke", &[], r#"{"ID":1}"#).status, 200);
    assert_eq!(lock(0, "100S"), 200);
    let watch = post(cluster, "/v3/watch", &[("grpc-timeout", "200m")], r#"{"create_request":{}}"#);
    assert!(watch.text().contains("context deadline exceeded"), "{}", watch.text());
}

fn probes_and_metrics_are_etcds(cluster: &Cluster) {
    let (client, admin) = (cluster.url(0), cluster.admin_url(0));
    let ready = "[+]data_corruption ok\n[+]serializable_read ok\n[+]non_learner ok\nok\n";
    for (url, expected) in [
        (format!("{client}/health?serializable=true"), r#"{"health":"true","reason":""}"#),
        (format!("{client}/readyz?verbose&exclude=linearizable_read&exclude=other"), ready),
        (format!("{client}/livez?verbose"), "[+]serializable_read ok\nok\n"),
        (format!("{admin}/readyz/linearizable_read"), "ok\n"),
    ] {
        assert_eq!(get(&url).text(), expected, "{url}");
    }
    assert_eq!(get(&format!("{admin}/livez/linearizable_read")).status, 404);
    let metrics = get(&format!("{client}/metrics"));
    let value = |name: &str| {
        let value = metrics.text().lines().find_map(|it| it.strip_prefix(&format!("etcd_{name} ")));
        value.expect(name).parse::<f64>().unwrap()
    };
    assert!(value("server_quota_backend_bytes") > value("mvcc_db_total_size_in_bytes"));
    for name in [
        "mvcc_db_total_size_in_use_in_bytes",
        "disk_backend_commit_duration_seconds_count",
        "network_client_grpc_sent_bytes_total",
        "network_client_grpc_received_bytes_total",
    ] {
        assert!(value(name) > 0.0, "{name}");
    }
    assert_eq!(value("network_peer_sent_bytes_total"), 0.0);
}

/// There are three large values.
async fn ranges_are_streamed(client: &Client) {
    let (key, range_end) = prefix_range("big");
    let range = RangeRequest { key, range_end, limit: 2, ..Default::default() };
    let expected = client.call(range.clone()).await.unwrap();
    let mut parts = client.stream_at("/etcdserverpb.KV/RangeStream", range).await.unwrap();
    let (mut merged, mut count) = (RangeStreamResponse::default(), 0);
    while let Some::<RangeStreamResponse>(part) = parts.message().await.unwrap() {
        merged.merge(&part.encode_to_vec()[..]).unwrap();
        count += 1;
    }
    assert!(count == 2 && merged.range_response == Some(expected), "{count} parts");
}

async fn health_is_reported(client: &Client) {
    let check = async |name: &str| {
        client.call_at::<String, i32>("/grpc.health.v1.Health/Check", name.into()).await
    };
    assert_eq!(check("").await.unwrap(), 1);
    assert_eq!(error(check("other").await).code(), Code::NotFound);
    let mut statuses =
        client.stream_at::<(), i32>("/grpc.health.v1.Health/Watch", ()).await.unwrap();
    assert_eq!(statuses.message().await.unwrap(), Some(1));
}

async fn requests_may_be_compressed_and_have_any_authority(cluster: &Cluster) {
    let stream = tokio::net::TcpStream::connect(cluster.host(0)).await.unwrap();
    let (sender, connection) = h2::client::handshake(stream).await.unwrap();
    tokio::spawn(connection);
    let noise: Vec<u8> = (0..200_000_u32).map(|it| (it.wrapping_mul(it) >> 9) as u8).collect();
    for (value, status) in
        [(vec![1], None), (vec![2; 500_000], None), (noise, None), (vec![0; 3 << 20], Some("8"))]
    {
        let put = PutRequest { key: "zip".into(), value: value.into(), ..Default::default() };
        let mut zipped = Vec::new();
        let encoded = put.encode_to_vec();
        GzEncoder::new(&encoded[..], Compression::fast()).read_to_end(&mut zipped).unwrap();
        let request = http::Request::post(format!("{}/etcdserverpb.KV/Put", cluster.url(0)))
            .header("content-type", "application/grpc")
            .header("grpc-encoding", "gzip");
        let mut sender = sender.clone().ready().await.unwrap();
        let (response, mut body) = sender.send_request(request.body(()).unwrap(), false).unwrap();
        let message = [&[1][..], &(zipped.len() as u32).to_be_bytes(), &zipped].concat();
        body.send_data(message.into(), true).unwrap();
        let response = response.await.unwrap();
        assert_eq!(response.headers().get("grpc-status").map(|it| it.to_str().unwrap()), status);
        let stored = Client::connect(&cluster.url(0)).await.unwrap().get("zip").await.unwrap();
        assert_eq!(stored.unwrap().value == put.value, status.is_none());
    }

    read_until(&mut check_health(cluster, b""), SERVING);
}

fn pings_are_acknowledged(cluster: &Cluster) {
    let mut stream = connect(cluster);
    // The preface byte by byte, then empty SETTINGS.
    for byte in b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0" {
        stream.write_all(&[*byte]).unwrap();
    }
    for _ in 0..10 {
        stream.write_all(b"\0\0\x08\x06\0\0\0\0\0pingpong").unwrap();
        read_until(&mut stream, b"\x06\x01\0\0\0\0pingpong");
    }
}

async fn sizes_are_limited_as_in_etcd(client: &Client) {
    assert_eq!(error(client.put("big", vec![0; 1_600_000]).await), Error::RequestTooLarge);
    assert_eq!(error(client.put("big", vec![0; 3 << 20]).await).code(), Code::ResourceExhausted);
    let values = [1, 2, 3].map(|byte| vec![byte; 1_500_000]);
    for value in &values {
        client.put(format!("big/{}", value[0]), value.clone()).await.unwrap();
    }
    let (key, range_end) = prefix_range("big");
    let all = client.call(RangeRequest { key, range_end, ..Default::default() }).await.unwrap();
    assert!(all.kvs.iter().map(|kv| &kv.value).eq(&values), "beyond gRPC's usual 4 MiB");
}

#[test]
fn caspaxos_names_the_api_to_use_instead() {
    let cluster = Cluster::start(Protocol::Caspaxos, 1);
    let output = etcdctl(&cluster, 0, "get k");
    assert!(output.contains("Unimplemented") && output.contains("/v2/keys/"), "{output}");
    assert_eq!(post(&cluster, "/v3/kv/range", &[], "{}").status, 501);
    assert_eq!(get(&format!("{}/version", cluster.url(0))).json()["etcdcluster"], "2.3.0");
}

#[tokio::test]
async fn watching_connections_are_capped_and_idle_ones_make_room() {
    // Room for 32 ordinary connections and 64 watching ones.
    let limited = || {
        let mut node = Command::new("sh");
        node.args(["-c", "ulimit -n 448 && exec \"$0\" \"$@\""]).arg(program("gryadka"));
        node
    };
    let address = own_address();
    let file = file_at(&address, Protocol::Raft, 1);
    let cluster = Cluster::with_command(Protocol::Raft, &file, address, limited).started();
    // The oldest connection has no window yet, so it gets only the headers of its response.
    let mut slow = check_health(&cluster, b"\0\x04\0\0\0\0");
    read_until(&mut slow, b"\x01\x04\0\0\0\x01");
    let (mut watches, mut idle) = (Vec::new(), Vec::new());
    for number in 0..100 {
        let client = Client::connect(&cluster.url(0)).await.unwrap();
        match watch(&client, "k").await {
            opened if number < 64 => watches.push(opened.unwrap()),
            rejected => {
                assert_eq!(error(rejected), Error::TooManyRequests);
                idle.push(client);
            }
        }
    }
    idle.last().unwrap().put("k", "v").await.unwrap();
    for watch in &mut watches {
        assert_eq!(watch.next().await.unwrap().events.len(), 1);
    }
    assert!(idle[0].get("k").await.is_err());

    let (window_update, goaway) = (b"\0\0\x04\x08\0\0\0\0\x01\0\0\x01\0", b"\0\0\x08\x07");
    slow.write_all(window_update).unwrap();
    let read = read_until(&mut slow, SERVING);
    assert!(!read.windows(4).any(|it| it == goaway), "it was taken for idle: {read:?}");
}
