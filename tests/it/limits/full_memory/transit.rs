//! Responses and events, which all take their memory from one pool.

use bytes::Bytes;
use etcd_proto::range_request::{SortOrder, SortTarget};
use etcd_proto::watch_request::RequestUnion;
use etcd_proto::{
    LeaseKeepAliveRequest, LeaseLeasesRequest, LeaseTimeToLiveRequest, WatchCreateRequest,
    WatchRequest,
};
use futures::future::join_all;
use prost::Message;

use super::*;

const TOO_LARGE: &str = "too large for this member's free memory";

async fn put_megabytes(client: &Client, prefix: &str, count: usize) {
    for number in 0..count {
        client.put(format!("{prefix}{number}"), vec![b'v'; 1_000_000]).await.unwrap();
    }
}

fn all_of(prefix: &str) -> RangeRequest {
    let (key, range_end) = prefix_range(prefix);
    RangeRequest { key, range_end, ..RangeRequest::default() }
}

#[tokio::test]
async fn only_a_response_that_exceeds_the_whole_pool_is_refused() {
    crate::support::deadlines::lengthen();
    let mut cluster = start(Protocol::Raft, 1, 256 << 10, None);
    let client = connect(&cluster).await;
    put_megabytes(&client, "k/", 20).await;
    for number in 0..9 {
        assert_eq!(put(&format!("{}/k/{number}", cluster.url(0)), &[b'v'; 1_000_000]).status, 204);
    }
    let directory = format!("{}/v2/keys/k", cluster.url(0));

    set_limit(&mut cluster, 0, 40 << 10);
    let error = client.call(all_of("k/")).await.unwrap_err();
    assert!(error.message().contains(TOO_LARGE), "{error}");
    crate::support::wait_for_log(cluster.node(0), "the limit on memory for pool is reached");
    assert_eq!(metric(&cluster, r#"gryadka_memory_rejected_total{share="pool"}"#), 1.0);
    wait_until("status shows it", || status(&cluster).contains("lacked the memory for 1 "));
    assert_eq!(get(&directory).status, 413);
    assert_eq!(metric(&cluster, r#"gryadka_memory_rejected_total{share="listings"}"#), 1.0);
    let page = client.call(RangeRequest { limit: 2, ..all_of("k/") }).await.unwrap();
    assert_eq!(page.kvs.len(), 2);
    for target in [SortTarget::Key, SortTarget::Mod, SortTarget::Value] {
        let (sort_order, sort_target) = (SortOrder::Descend.into(), target.into());
        let last = client.call(RangeRequest { limit: 1, sort_order, sort_target, ..all_of("k/") });
        let last = last.await.unwrap();
        assert_eq!((last.kvs.len(), last.count, last.more), (1, 20, true), "{target:?}");
    }

    set_limit(&mut cluster, 0, AMPLE_KIB);
    assert_eq!(client.call(all_of("k/")).await.unwrap().kvs.len(), 20);
    assert_eq!(get(&directory).status, 200);
}

#[tokio::test]
async fn large_responses_take_turns() {
    const LIMIT_KIB: u64 = 128 << 10;
    crate::support::deadlines::lengthen();
    let mut cluster = start(Protocol::Raft, 1, LIMIT_KIB, None);
    let client = connect(&cluster).await;
    put_megabytes(&client, "kept/", 36).await;
    put_megabytes(&client, "old/", 36).await;
    let list = async || connect(&cluster).await.call(all_of("kept/")).await.unwrap().kvs.len();
    let (key, range_end) = prefix_range("old/");
    let deletion = client.call(DeleteRangeRequest { key, range_end, prev_kv: true });
    let (first, second, deleted) = tokio::join!(list(), list(), deletion);
    assert_eq!([first, second, deleted.unwrap().prev_kvs.len()], [36; 3]);
    assert_never_exceeded(&mut cluster, LIMIT_KIB);
}

#[tokio::test]
async fn watchers_that_reconnect_together_take_turns_and_then_hold_no_buffers() {
    const LIMIT_KIB: u64 = 96 << 10;
    const WATCHERS: u64 = 400;
    crate::support::deadlines::lengthen();
    let mut cluster = start(Protocol::Raft, 1, LIMIT_KIB, None);
    let writer = connect(&cluster).await;
    writer.put("rules", vec![b'x'; 450_000]).await.unwrap();
    let idle_kib = process_status(&mut cluster, "RssAnon");
    let watchers = join_all((0..WATCHERS).map(async |_| {
        let client = connect(&cluster).await;
        let create =
            WatchCreateRequest { key: "rules".into(), start_revision: 1, ..Default::default() };
        let mut watch = client.watch(create).await.unwrap();
        while watch.next().await.unwrap().events.is_empty() {}
        (client, watch)
    }))
    .await;
    assert_never_exceeded(&mut cluster, LIMIT_KIB);
    wait_until("the buffers are returned", || {
        process_status(&mut cluster, "RssAnon") < idle_kib + WATCHERS * 56
    });
    drop(watchers);
}

#[tokio::test]
async fn a_storm_of_renewals_at_a_follower_takes_turns() {
    const LIMIT_KIB: u64 = 64 << 10;
    const RENEWALS: usize = 10_000;
    crate::support::deadlines::lengthen();
    let mut cluster = start(Protocol::Raft, 3, LIMIT_KIB, None);
    while cluster.leader() == Some(0) {
        cluster.kill(0);
        wait_until("another leads", || put(&format!("{}/k", cluster.url(1)), b"v").status == 204);
        cluster.launch(0);
        cluster.wait_ready(0);
    }
    let client = connect(&cluster).await;
    let id = client.call(LeaseGrantRequest { id: 0, ttl: 3600 }).await.unwrap().id;
    let renew = async |_| {
        let mut stream = client.open(LeaseKeepAliveRequest { id }).await.unwrap();
        for _ in 1..RENEWALS {
            stream.send(LeaseKeepAliveRequest { id }).await.unwrap();
        }
        for _ in 0..RENEWALS {
            assert_eq!(stream.next().await.unwrap().ttl, 3600);
        }
    };
    join_all((0..2).map(renew)).await;
    assert_never_exceeded(&mut cluster, LIMIT_KIB);
}

/// Opens a watch of the history of `k/` whose events are never read.
async fn stalled_watch(cluster: &Cluster) -> impl Sized + use<> {
    let (key, range_end) = prefix_range("k/");
    let create = WatchCreateRequest { key, range_end, start_revision: 1, ..Default::default() };
    let message = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let frame = [&[0, 0, 0, 0, message.encoded_len() as u8][..], &message.encode_to_vec()].concat();
    let socket = tokio::net::TcpStream::connect(cluster.host(0)).await.unwrap();
    let (sender, connection) = h2::client::handshake(socket).await.unwrap();
    tokio::spawn(connection);
    let request = http::Request::post(cluster.url(0) + "/etcdserverpb.Watch/Watch");
    let request = request.header("content-type", "application/grpc").body(()).unwrap();
    let (response, mut body) = sender.ready().await.unwrap().send_request(request, false).unwrap();
    body.send_data(Bytes::from(frame), false).unwrap();
    (response.await.unwrap(), body)
}

#[tokio::test]
async fn watchers_that_stall_leave_room_for_reads() {
    const LIMIT_KIB: u64 = 96 << 10;
    crate::support::deadlines::lengthen();
    let mut cluster = start(Protocol::Raft, 1, LIMIT_KIB, None);
    let client = connect(&cluster).await;
    for number in 0..300 {
        client.put(format!("k/{number}"), vec![b'v'; 10_000]).await.unwrap();
    }
    client.put("large", vec![b'v'; 300_000]).await.unwrap();
    let stalled = join_all((0..300).map(|_| stalled_watch(&cluster))).await;
    wait_until("their pages are reserved", || {
        metric(&cluster, r#"gryadka_memory_peak_bytes{share="pool"}"#) > f64::from(7 << 20)
    });
    assert_eq!(client.get("large").await.unwrap().unwrap().value.len(), 300_000);
    assert!(client.call(LeaseLeasesRequest {}).await.unwrap().leases.is_empty());
    assert_never_exceeded(&mut cluster, LIMIT_KIB);
    drop(stalled);
}

#[tokio::test]
async fn stalled_watchers_that_fit_the_memory_keep_nobody_waiting() {
    const LIMIT_KIB: u64 = 256 << 10;
    crate::support::deadlines::lengthen();
    for (watchers, value_bytes) in [(150, 400_000), (60, 1_000_000)] {
        let mut cluster = start(Protocol::Raft, 1, LIMIT_KIB, None);
        let client = connect(&cluster).await;
        client.put("k/1", vec![b'v'; value_bytes]).await.unwrap();
        let stalled = join_all((0..watchers).map(|_| stalled_watch(&cluster))).await;
        let is_held = || {
            let pooled_bytes = metric(&cluster, r#"gryadka_memory_used_bytes{share="pool"}"#);
            pooled_bytes as usize >= watchers * value_bytes
        };
        wait_until("all have their pages at once", is_held);
        let create =
            WatchCreateRequest { key: "k/1".into(), start_revision: 1, ..Default::default() };
        let mut healthy = client.watch(create).await.unwrap();
        while healthy.next().await.unwrap().events.is_empty() {}
        assert!(is_held(), "it had to wait until stalled watchers were closed");
        assert_never_exceeded(&mut cluster, LIMIT_KIB);
        drop(stalled);
    }
}

#[tokio::test]
async fn lists_of_leases_and_of_their_keys_take_from_the_pool() {
    let mut cluster = start(Protocol::Raft, 1, AMPLE_KIB, None);
    let client = connect(&cluster).await;
    let id = client.call(LeaseGrantRequest { id: 0, ttl: 600 }).await.unwrap().id;
    assert_eq!(client.call(LeaseLeasesRequest {}).await.unwrap().leases.len(), 1);
    assert!(metric(&cluster, r#"gryadka_memory_peak_bytes{share="pool"}"#) > 0.0);
    for number in 0..10 {
        let key = format!("{number}{}", "x".repeat(100_000));
        client.call(PutRequest { lease: id, ..put_of(key) }).await.unwrap();
    }
    let keys = async |keys| client.call(LeaseTimeToLiveRequest { id, keys }).await;
    assert_eq!(keys(true).await.unwrap().keys.len(), 10);

    set_limit(&mut cluster, 0, 1024);
    assert!(keys(true).await.unwrap_err().message().contains(TOO_LARGE));
    assert_eq!(keys(false).await.unwrap().granted_ttl, 600);
}

#[tokio::test]
async fn a_full_member_serves_a_large_value_and_its_event() {
    let mut cluster = start(Protocol::Raft, 1, 64 << 10, None);
    let client = connect(&cluster).await;
    for _ in 0..2 {
        client.put("k", vec![b'v'; 900_000]).await.unwrap();
    }
    write_meminfo(&mut cluster, 0, 64 << 10, 0);
    wait_until("it is full", || memory(&cluster, 0)["isFull"] == true);
    assert!(client.get("k").await.unwrap().is_some());
    let create = WatchCreateRequest {
        key: "k".into(),
        start_revision: 3,
        prev_kv: true,
        ..Default::default()
    };
    let mut watch = client.watch(create).await.unwrap();
    assert!(watch.next().await.unwrap().created);
    assert!(watch.next().await.unwrap().events[0].prev_kv.is_some());
}

#[tokio::test]
async fn a_burst_of_large_puts_waits_in_the_free_memory() {
    crate::support::deadlines::lengthen();
    let cluster = start(Protocol::Raft, 1, 256 << 10, None);
    let client = connect(&cluster).await;
    for result in join_all((0..300).map(|_| client.put("k", vec![b'v'; 100_000]))).await {
        result.unwrap();
    }
}

#[tokio::test]
async fn leaked_watch_streams_are_rejected_before_the_memory_runs_out() {
    const LIMIT_KIB: u64 = 48 << 10;
    let mut cluster = start(Protocol::Raft, 1, LIMIT_KIB, None);
    let [leaker, other] = [connect(&cluster).await, connect(&cluster).await];
    let create = || WatchCreateRequest { key: "k".into(), ..Default::default() };
    let mut leaked = Vec::new();
    while let Ok(watch) = leaker.watch(create()).await {
        leaked.push(watch);
        assert!(leaked.len() < 4000, "the streams alone exceed the limit");
    }
    assert_never_exceeded(&mut cluster, LIMIT_KIB);
    crate::support::wait_for_log(cluster.node(0), "the limit on streams is reached");
    other.watch(create()).await.unwrap();
    wait_until("writes go on", || put(&format!("{}/k", cluster.url(0)), b"v").status == 204);
}

#[test]
fn a_client_whose_connections_fill_the_memory_loses_some_and_others_keep_theirs() {
    const CONNECTIONS: usize = 900;
    rlimit::increase_nofile_limit(u64::MAX).unwrap();
    crate::support::deadlines::lengthen();
    let mut cluster = start(Protocol::Raft, 1, AMPLE_KIB, None);
    let host = cluster.host(0).parse::<std::net::SocketAddr>().unwrap();
    let open = |source: [u8; 4]| {
        let socket =
            socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::STREAM, None).unwrap();
        socket.bind(&std::net::SocketAddr::from((source, 0)).into()).unwrap();
        socket.connect(&host.into()).unwrap();
        let mut stream = std::net::TcpStream::from(socket);
        stream.write_all(b"GET /v2/keys/k?wait=true HTTP/1.1\r\nHost: x\r\n\r\n").unwrap();
        stream
    };
    wait_until("watches work", || {
        form_request("PUT", &format!("{}/v2/keys/t", cluster.url(0)), "value=v&ttl=600").status
            < 300
    });
    let _modest = open([127, 0, 0, 2]);
    let _leaked = Vec::from_iter((0..CONNECTIONS).map(|_| open([127, 0, 0, 3])));
    let all = CONNECTIONS as f64 + 1.0;
    crate::support::wait_for_value(all, || metric(&cluster, "gryadka_watchers"));

    // The node counts 8 MiB for itself, and at most its measured size for the connections.
    wait_until("it closes connections", || {
        let limit_kib = process_status(&mut cluster, "RssAnon") + (9 << 10);
        write_meminfo(&mut cluster, 0, limit_kib, AMPLE_KIB);
        cluster.log(0).contains("connection of 127.0.0.3, because the memory is nearly full")
    });
    wait_until("writes go on", || put(&format!("{}/other", cluster.url(0)), b"v").status == 204);
    assert!((100.0..all).contains(&metric(&cluster, "gryadka_watchers")));
    assert!(!cluster.log(0).contains("closing a connection of 127.0.0.2"));
}
