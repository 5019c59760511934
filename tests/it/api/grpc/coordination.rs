//! Watches, leases, locks and elections. Faults are in `v3_faults` and the simulator.

use std::time::Duration;

use client::v3::{Client, Duplex, Status, prefix_range};
use etcd_proto::event::EventType::{self, Delete, Put};
use etcd_proto::watch_request::RequestUnion;
use etcd_proto::{self as pb, WatchCreateRequest, WatchRequest};
use tokio::task::JoinHandle;

use crate::support::{Cluster, Protocol};

const LONG_TTL: i64 = 9_000;

#[tokio::test]
async fn clients_coordinate_through_one_node() {
    let cluster = Cluster::start(Protocol::Raft, 1);
    let client = Client::connect(&cluster.url(0)).await.unwrap();
    let scenarios = async {
        tokio::join!(a_lease_expires_with_its_keys(&client), async {
            many_streams_get_every_event(&client).await;
            a_lock_skips_waiters_that_left(&client).await;
            an_observer_follows_the_leaders(&client).await;
            an_older_campaign_keeps_the_newer_value(&client).await;
        });
        a_large_delete_arrives_in_fragments_before_progress(&client).await;
        a_watch_on_any_thread_starts_after_the_last_write(&client, &cluster.url(0)).await;
    };
    tokio::time::timeout(Duration::from_secs(120), scenarios).await.expect("nothing hangs");
}

async fn watch(client: &Client, prefix: &str, start_revision: i64) -> Duplex<WatchRequest> {
    let ((key, range_end), mut create) = (prefix_range(prefix), WatchCreateRequest::default());
    (create.prev_kv, create.fragment) = (true, true);
    let create = WatchCreateRequest { key, range_end, start_revision, ..create };
    let mut watch = client.watch(create).await.unwrap();
    assert!(watch.next().await.unwrap().created);
    watch
}

/// Reads these events, however they are batched.
async fn expect(watch: &mut Duplex<WatchRequest>, expected: &[(EventType, &str)]) {
    let mut events = Vec::new();
    while events.len() < expected.len() {
        events.extend(watch.next().await.unwrap().events);
    }
    let found = events
        .iter()
        .map(|it| (it.r#type(), str::from_utf8(&it.kv.as_ref().unwrap().key).unwrap()));
    assert_eq!(Vec::from_iter(found), expected);
}

async fn grant(client: &Client, id: i64) {
    client.call(pb::LeaseGrantRequest { id, ttl: LONG_TTL }).await.unwrap();
}

async fn a_lease_expires_with_its_keys(client: &Client) {
    let mut events = watch(client, "ttl/", 0).await;
    let put = |key: &'static str, lease| {
        client.call(pb::PutRequest { key: key.into(), lease, ..Default::default() })
    };
    grant(client, 9).await;
    put("ttl/long", 9).await.unwrap();
    // On a stalled machine the lease may expire before its key is written.
    let short = loop {
        let id = client.call(pb::LeaseGrantRequest { id: 0, ttl: 2 }).await.unwrap().id;
        if put("ttl/short", id).await.is_ok() {
            break id;
        }
    };
    expect(&mut events, &[(Put, "ttl/long"), (Put, "ttl/short"), (Delete, "ttl/short")]).await;

    let mut renewals = client.open(pb::LeaseKeepAliveRequest { id: short }).await.unwrap();
    renewals.send(pb::LeaseKeepAliveRequest { id: 9 }).await.unwrap();
    for expected in [(short, 0), (9, LONG_TTL)] {
        assert_eq!(renewals.next().await.map(|it| (it.id, it.ttl)).unwrap(), expected);
    }
    let describe = |id| client.call(pb::LeaseTimeToLiveRequest { id, keys: true });
    assert_eq!(describe(short).await.unwrap().ttl, -1);
    let long = describe(9).await.unwrap();
    assert!((1..=LONG_TTL).contains(&long.ttl));
    assert_eq!((long.granted_ttl, long.keys), (LONG_TTL, vec!["ttl/long".into()]));
    let listed = client.call(pb::LeaseLeasesRequest {}).await.unwrap().leases;
    assert_eq!([9, short].map(|id| listed.contains(&pb::LeaseStatus { id })), [true, false]);
}

/// More streams than the hub serves in one turn, each starting in the past.
async fn many_streams_get_every_event(client: &Client) {
    let start = client.put("many/a", "").await.unwrap().header.unwrap().revision;
    let mut streams =
        futures::future::join_all((0..80).map(|_| watch(client, "many/", start))).await;
    client.put("many/b", "").await.unwrap();
    for stream in &mut streams {
        expect(stream, &[(Put, "many/a"), (Put, "many/b")]).await;
    }
}

/// The previous values exceed what the store publishes, so the watcher has to read them.
async fn a_large_delete_arrives_in_fragments_before_progress(client: &Client) {
    const VALUE_BYTES: usize = 1 << 20;
    const KEYS: u8 = 9;
    for key in 0..KEYS {
        client.put(format!("large/{key}"), vec![key; VALUE_BYTES]).await.unwrap();
    }
    let (mut events, (key, range_end)) = (watch(client, "large/", 0).await, prefix_range("large/"));
    let deleted =
        client.call(pb::DeleteRangeRequest { key, range_end, prev_kv: false }).await.unwrap();
    let progress = RequestUnion::ProgressRequest(pb::WatchProgressRequest {});
    events.send(WatchRequest { request_union: Some(progress) }).await.unwrap();
    for key in 0..KEYS {
        let mut response = events.next().await.unwrap();
        assert_eq!((response.events.len(), response.fragment), (1, key + 1 < KEYS));
        assert!(response.events.remove(0).prev_kv.unwrap().value == vec![key; VALUE_BYTES]);
    }
    let progress = pb::WatchResponse { header: deleted.header, watch_id: -1, ..Default::default() };
    assert_eq!(events.next().await.unwrap(), progress);
}

fn lock(client: &Client, lease: i64) -> JoinHandle<Result<pb::LockResponse, Status>> {
    let (client, request) = (client.clone(), pb::LockRequest { name: "lock".into(), lease });
    tokio::spawn(async move { client.call_at("/v3lockpb.Lock/Lock", request).await })
}

async fn a_lock_skips_waiters_that_left(client: &Client) {
    let mut events = watch(client, "lock/", 0).await;
    let mut calls = Vec::new();
    for lease in 10..14 {
        grant(client, lease).await;
        calls.push(lock(client, lease));
        expect(&mut events, &[(Put, &format!("lock/{lease:x}"))]).await;
    }
    let [holder, expired, canceled, next] = <[_; 4]>::try_from(calls).unwrap();
    let key = holder.await.unwrap().unwrap().key;
    client.call(pb::LeaseRevokeRequest { id: 11 }).await.unwrap();
    assert_eq!(expired.await.unwrap().unwrap_err().message(), "mutex: session is expired");
    canceled.abort();
    expect(&mut events, &[(Delete, "lock/b"), (Delete, "lock/c")]).await;
    assert_eq!(lock(client, 10).await.unwrap().unwrap().key, key, "the holder may retry");

    let unlocked: pb::UnlockResponse =
        client.call_at("/v3lockpb.Lock/Unlock", pb::UnlockRequest { key }).await.unwrap();
    let locked = next.await.unwrap().unwrap();
    assert_eq!(locked.key, "lock/d");
    assert!(locked.header.unwrap().revision >= unlocked.header.unwrap().revision);
}

async fn an_observer_follows_the_leaders(client: &Client) {
    let election = pb::LeaderRequest { name: "vote".into() };
    let leader = || {
        client.call_at::<_, pb::LeaderResponse>("/v3electionpb.Election/Leader", election.clone())
    };
    let campaign = async |lease, value: &'static str| {
        grant(client, lease).await;
        let request = pb::CampaignRequest { name: "vote".into(), lease, value: value.into() };
        let won =
            client.call_at::<_, pb::CampaignResponse>("/v3electionpb.Election/Campaign", request);
        won.await.unwrap().leader
    };
    assert_eq!(leader().await.unwrap_err().message(), "election: no leader");
    let observer = client
        .stream_at::<_, pb::LeaderResponse>("/v3electionpb.Election/Observe", election.clone());
    let mut observer = observer.await.unwrap();
    let mut observed = async || observer.message().await.unwrap().unwrap().kv.unwrap().value;

    let first = campaign(20, "first").await;
    assert_eq!(observed().await, "first");
    let proclaim = || {
        let request = pb::ProclaimRequest { leader: first.clone(), value: "changed".into() };
        client.call_at::<_, pb::ProclaimResponse>("/v3electionpb.Election/Proclaim", request)
    };
    let mut events = watch(client, "vote/15", 0).await;
    tokio::join!(campaign(0x15, "second"), async {
        expect(&mut events, &[(Put, "vote/15")]).await;
        proclaim().await.unwrap();
        assert_eq!(observed().await, "changed");
        assert_eq!(leader().await.unwrap().kv.unwrap().lease, 20);
        let resign = pb::ResignRequest { leader: first.clone() };
        client
            .call_at::<_, pb::ResignResponse>("/v3electionpb.Election/Resign", resign)
            .await
            .unwrap();
    });
    assert_eq!(observed().await, "second");
    assert_eq!(proclaim().await.unwrap_err().message(), "election: not leader");
}

/// A client that retries over a new connection has two calls with one lease.
async fn an_older_campaign_keeps_the_newer_value(client: &Client) {
    let (mut events, mut calls) = (watch(client, "retry/", 0).await, Vec::new());
    grant(client, 0x30).await;
    grant(client, 0x31).await;
    for (lease, value) in [(0x30, "holder"), (0x31, "old"), (0x31, "new")] {
        let request = pb::CampaignRequest { name: "retry".into(), lease, value: value.into() };
        let (client, path) = (client.clone(), "/v3electionpb.Election/Campaign");
        calls.push(tokio::spawn(async move {
            client.call_at::<_, pb::CampaignResponse>(path, request).await.unwrap()
        }));
        expect(&mut events, &[(Put, &format!("retry/{lease:x}"))]).await;
    }
    calls.remove(0).await.unwrap();
    client.call(pb::LeaseRevokeRequest { id: 0x30 }).await.unwrap();
    futures::future::try_join_all(calls).await.unwrap();
    assert_eq!(client.get("retry/31").await.unwrap().unwrap().value, "new");
}

/// A thread's hub gets no changes while it has no streams, and must catch up with the next one.
async fn a_watch_on_any_thread_starts_after_the_last_write(writer: &Client, url: &str) {
    let connections = (0..4).map(|_| Client::connect(url));
    let clients = futures::future::try_join_all(connections).await.unwrap();
    for _ in 0..3 {
        let revision = writer.put("spread/missed", "").await.unwrap().header.unwrap().revision;
        let mut watches = Vec::new();
        for client in &clients {
            watches.push(watch(client, "spread/", 0).await);
        }
        let mut replay = watch(&clients[0], "spread/", revision).await;
        expect(&mut replay, &[(Put, "spread/missed")]).await;
        for key in ["spread/a", "spread/b"] {
            writer.put(key, "").await.unwrap();
        }
        for watch in &mut watches {
            expect(watch, &[(Put, "spread/a"), (Put, "spread/b")]).await;
        }
    }
}
