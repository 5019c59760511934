//! gRPC and the JSON gateway next to the other APIs.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

use ::client::v3::{Client, prefix_range};
use etcd_proto::{Code, Error, RangeRequest};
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

fn read_until(stream: &mut TcpStream, expected: &[u8]) {
    let (mut read, mut byte) = (Vec::new(), [0]);
    while !read.ends_with(expected) {
        stream.read_exact(&mut byte).unwrap();
        read.extend(byte);
    }
}

#[tokio::test]
async fn one_listener_serves_grpc_the_gateway_and_raw_keys() {
    let mut cluster = Cluster::start(Protocol::Raft, 1);
    assert_eq!(etcdctl(&cluster, 0, "put k v"), "OK\n");
    the_gateway_maps_messages_and_errors(&cluster);
    gateway_calls_end_when_their_client_leaves(&cluster);
    pings_are_acknowledged(&cluster);
    let raw = format!("{}/v3/kv/range", cluster.url(0));
    assert_eq!(put(&raw, b"raw").status, 204);
    assert_eq!(get(&raw).text(), "raw");
    assert_eq!(get(&format!("{}/version", cluster.url(0))).json()["etcdcluster"], "3.5.0");
    assert!(etcdctl(&cluster, 0, "user list").contains("gryadkactl user"));

    let client = Client::connect(&cluster.url(0)).await.unwrap();
    let unknown = client.call_at::<(), ()>("/etcdserverpb.KV/RangeStream", ()).await;
    assert_eq!(error(unknown).code(), Code::Unimplemented);
    let mistyped = client.call_at::<u64, ()>("/etcdserverpb.KV/Put", 1).await;
    assert_eq!(error(mistyped).code(), Code::InvalidArgument);
    assert_eq!(error(client.clone().authenticate("a", "b").await), Error::AuthNotEnabled);
    sizes_are_limited_as_in_etcd(&client).await;
    assert!(has_metric(&cluster, &["_count", r#"api="v3",method="Put",outcome="done"} 4"#]));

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
    for path in ["/v3/kv/range", "/v3beta/kv/range"] {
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
}
