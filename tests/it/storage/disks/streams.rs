//! A follower that no longer applies entries ends the calls that wait for its events.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;

use client::v3::{Client, Status};
use etcd_proto::{self as pb, Error};
use tonic::Code;

use super::{ballast, fill, on_small_disks};
use crate::support::{Cluster, Protocol, TIMEOUT, wait_until};

#[tokio::test]
async fn a_follower_with_a_full_disk_ends_its_streams_until_it_has_caught_up() {
    let mut cluster = on_small_disks(Protocol::Raft, 3, "64m");
    let (follower, ()) = streams_end(&mut cluster, false, fill).await;
    std::fs::remove_file(ballast(&mut cluster, follower)).unwrap();
    let client = Client::connect(&cluster.url(follower)).await.unwrap();
    let resume = async || {
        let create =
            pb::WatchCreateRequest { key: "k".into(), start_revision: 1, ..Default::default() };
        let mut watch = client.watch(create).await?;
        watch.next().await?;
        watch.next().await
    };
    assert!(!retry(resume).await.events.is_empty());
}

#[tokio::test]
async fn a_follower_with_a_hung_disk_ends_its_streams() {
    let hang = |cluster: &mut Cluster, node| cluster.inject_into_syncs(node, "delay_enter=600s");
    streams_end(&mut Cluster::start(Protocol::Raft, 3), true, hang).await;
}

/// Returns the follower that was given the fault, and the fault.
async fn streams_end<Fault>(
    cluster: &mut Cluster,
    is_hung: bool,
    inject: impl FnOnce(&mut Cluster, usize) -> Fault,
) -> (usize, Fault) {
    let mut leader = None;
    wait_until("there is a leader", || {
        leader = cluster.leader();
        leader.is_some()
    });
    let (leader, follower) = (leader.unwrap(), (leader.unwrap() + 1) % 3);
    let writer = Client::connect(&cluster.url(leader)).await.unwrap();
    let plain = Client::connect(&cluster.url(follower)).await.unwrap().with_timeout(TIMEOUT);
    let strict = plain.clone().with_metadata("hasleader", "true");
    let mut leases = Vec::new();
    for _ in 0..2 {
        leases.push(retry(|| writer.call(pb::LeaseGrantRequest { id: 0, ttl: 9000 })).await.id);
    }
    retry(|| lock(writer.clone(), leases[0])).await;
    let create = |key: String| pb::WatchCreateRequest {
        key: key.into(),
        start_revision: 1,
        ..Default::default()
    };
    let mut queued = writer.watch(create(format!("lock/{:x}", leases[1]))).await.unwrap();
    let waiter = tokio::spawn(lock(plain.clone(), leases[1]));
    while queued.next().await.unwrap().events.is_empty() {}
    let leader_of = pb::LeaderRequest { name: "lock".into() };
    let observer = strict.stream_at("/v3electionpb.Election/Observe", leader_of);
    let mut observer: tonic::Streaming<pb::LeaderResponse> = observer.await.unwrap();
    assert!(observer.message().await.unwrap().is_some());
    let mut watches = Vec::new();
    for client in [&strict, &plain] {
        let mut watch = client.watch(create("quiet".into())).await.unwrap();
        assert!(watch.next().await.unwrap().created);
        watches.push(watch);
    }
    let mut v2 = v2_watch(&cluster.host(follower));

    let fault = inject(cluster, follower);
    let write = async {
        loop {
            retry(|| writer.put("k", vec![0; 100_000])).await;
            tokio::time::sleep(std::time::Duration::from_millis(200)).await;
        }
    };
    let end = async {
        // After "no leader", etcd's client gives up a watch instead of using another member. A hung
        // disk may be noticed only after the member has found itself behind.
        for strict in [watches[0].next().await.err(), observer.message().await.err()] {
            let why = strict.expect("the stream fails").message().to_owned();
            let is_early = is_hung && why == Error::NoLeader.to_string();
            assert!(is_early || why.contains("fallen behind"), "{why}");
        }
        let behind = watches[1].next().await.unwrap_err();
        assert!(behind.message().contains("fallen behind"), "{behind}");
        assert_eq!(behind.code(), Code::Unavailable);
        assert_eq!(waiter.await.unwrap().unwrap_err().code(), Code::Unavailable);
    };
    tokio::select! {
        () = write => {}
        ended = tokio::time::timeout(TIMEOUT, end) => ended.expect("the calls end"),
    }
    v2.read_to_end(&mut Vec::new()).expect("the v2 watch ends");
    // A read gets the error after which etcd's clients try another member, and not a timeout.
    let elsewhere = service::try_another_member().to_string();
    let is_sent_on = async || {
        let read = plain.call(pb::RangeRequest { key: "k".into(), ..Default::default() }).await;
        read.unwrap_err().message() == elsewhere
    };
    let sent_on = tokio::time::timeout(TIMEOUT, async { while !is_sent_on().await {} });
    sent_on.await.expect("the member sends readers to the others");
    let swap = pb::PutRequest { key: "swapped".into(), prev_kv: true, ..Default::default() };
    assert_eq!(plain.call(swap).await.unwrap_err().message(), elsewhere);
    let swapped = pb::RangeRequest { key: "swapped".into(), ..Default::default() };
    assert_eq!(retry(|| writer.call(swapped.clone())).await.count, 0);
    // An operator still reaches it.
    plain.call(pb::StatusRequest {}).await.unwrap();
    (follower, fault)
}

async fn lock(client: Client, lease: i64) -> Result<pb::LockResponse, Status> {
    client.call_at("/v3lockpb.Lock/Lock", pb::LockRequest { name: "lock".into(), lease }).await
}

fn v2_watch(host: &str) -> BufReader<TcpStream> {
    let mut stream = TcpStream::connect(host).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    let head = "GET /v2/keys/quiet?wait=true HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n";
    stream.write_all(head.as_bytes()).unwrap();
    let (mut response, mut status) = (BufReader::new(stream), String::new());
    response.read_line(&mut status).unwrap();
    assert!(status.contains("200"), "{status}");
    response
}

async fn retry<T>(call: impl AsyncFn() -> Result<T, Status>) -> T {
    let began = std::time::Instant::now();
    loop {
        match call().await {
            Ok(response) => return response,
            Err(status) => assert!(began.elapsed() < TIMEOUT, "{status}"),
        }
        tokio::time::sleep(std::time::Duration::from_millis(50)).await;
    }
}
