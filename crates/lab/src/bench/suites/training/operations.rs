//! The operations that clients repeat in the *training*: the load from which profile-guided
//! optimization takes its profile. They only have to reach the server's code paths, so their
//! results are not checked.
//!
//! The operations of etcd's v3 API come first, and then the Redis operations. An *object* is a key
//! like the ones that Kubernetes stores, and `any` returns a random one.

use bytes::Bytes;
use client::v3::{Client, Status, prefix_range};
use etcd_proto::compare::CompareResult::Greater;
use etcd_proto::range_request::{SortOrder, SortTarget};
use etcd_proto::watch_request::RequestUnion;
use etcd_proto::{
    CompactionRequest, LeaseGrantRequest, LeaseKeepAliveRequest, LeaseRevokeRequest, PutRequest,
    RangeRequest, TxnRequest, WatchCancelRequest, WatchCreateRequest, WatchRequest,
};
use futures::future::try_join_all;
use rand::Rng;
use redis::{RedisResult, Script, cmd, pipe};

use crate::bench::clients::requests::{put_if, random_key};
use crate::bench::error::Result;
use crate::bench::options::{KEYS, VALUE};

/// The scripts that release a lock, and that edit a JSON value.
const RELEASE: &str =
    "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0";
const RECORD_VISIT: &str = "local visits = cjson.decode(redis.call('get', KEYS[1]) or '[]') \
    visits[ARGV[1] % (#visits + 1) + 1] = {page = KEYS[1], at = tonumber(ARGV[1]), new = true} \
    return redis.call('set', KEYS[1], cjson.encode(visits))";

/// A random key without a slash, which the v2 API would take for a directory. The load generator
/// `perseus` uses other keys.
pub fn name() -> String {
    format!("item{}", rand::random_range(0..KEYS))
}

/// Compacts the whole history.
pub async fn compact(client: &Client) -> Result {
    let revision = client.put("probe", "").await?.header.unwrap_or_default().revision;
    client.call(CompactionRequest { revision, physical: true }).await?;
    Ok(())
}

pub async fn put(client: &Client) -> Result<(), Status> {
    client.put(random_key(), VALUE).await.map(drop)
}

/// Lists up to 1,000 objects: only their keys, sorted, or as they were when `key` last changed.
pub async fn list(client: &Client, key: Bytes) -> Result<(), Status> {
    // An object's key ends in its number, so dropping three digits selects 1,000 objects.
    let (first, range_end) = prefix_range(&key[..key.len() - 3]);
    let mut range = RangeRequest { key: first, range_end, ..Default::default() };
    match rand::random_range(0..4) {
        0 => range.keys_only = true,
        1 => range.set_sort_target(SortTarget::Value),
        2 => {
            (range.sort_target, range.sort_order) =
                (SortTarget::Create.into(), SortOrder::Descend.into())
        }
        _ => range.revision = client.get(key).await?.map_or(0, |it| it.mod_revision),
    }
    client.call(range).await.map(drop)
}

/// Watches one object or all of them from an earlier revision, up to that object's last change.
pub async fn replay(client: &Client, key: Bytes) -> Result<(), Status> {
    let Some(last) = client.get(key.clone()).await?.map(|it| it.mod_revision) else {
        return Ok(());
    };
    let (key, range_end) =
        if rand::random() { prefix_range("/registry/") } else { (key, Bytes::new()) };
    let (start_revision, prev_kv) = ((last - 3000).max(1), rand::random());
    let create =
        WatchCreateRequest { key, range_end, start_revision, prev_kv, ..Default::default() };
    let mut stream = client.watch(create).await?;
    while !stream
        .next()
        .await?
        .events
        .iter()
        .flat_map(|it| &it.kv)
        .any(|it| it.mod_revision >= last)
    {}
    Ok(())
}

/// A transaction that reads up to 60 objects if they all exist.
pub fn read_all(any: impl Fn() -> Bytes) -> TxnRequest {
    let mut all = TxnRequest::default();
    for _ in 0..rand::random_range(2..=60) {
        // Reuse this transaction's test that the key exists, and its read, which is in `failure`.
        let one = put_if(any(), Greater);
        all.compare.extend(one.compare);
        all.success.extend(one.failure);
    }
    all
}

/// Creates 200 watchers on one stream without waiting for each, and cancels them in the same way.
pub async fn watch_in_bursts(client: &Client, any: impl Fn() -> Bytes) -> Result<(), Status> {
    let create = |watch_id| WatchCreateRequest { key: any(), watch_id, ..Default::default() };
    let mut stream = client.watch(create(0)).await?;
    stream.next().await?;
    let creations = Vec::from_iter((1..=200).map(|id| RequestUnion::CreateRequest(create(id))));
    let cancel = |watch_id| RequestUnion::CancelRequest(WatchCancelRequest { watch_id });
    for requests in [creations, (1..=200).map(cancel).collect()] {
        for request in requests {
            stream.send(WatchRequest { request_union: Some(request) }).await?;
        }
        for _ in 0..200 {
            stream.next().await?;
        }
    }
    Ok(())
}

pub async fn use_large_value(client: &Client) -> Result<(), Status> {
    let key = format!("/bundles/{}", rand::random_range(0..16));
    let mut value = vec![0; rand::random_range(20_000..600_000)];
    rand::rng().fill_bytes(&mut value);
    client.put(key.clone(), value).await?;
    try_join_all((0..4).map(|_| client.get(key.clone()))).await.map(drop)
}

pub async fn renew_in_bursts(client: &Client) -> Result<(), Status> {
    let grants = (0..150).map(|_| client.call(LeaseGrantRequest { ttl: 20, id: 0 }));
    let leases = try_join_all(grants).await?;
    let mut renewals = client.open(LeaseKeepAliveRequest { id: leases[0].id }).await?;
    for _ in 0..20 {
        for lease in &leases {
            renewals.send(LeaseKeepAliveRequest { id: lease.id }).await?;
        }
        for _ in &leases {
            renewals.next().await?;
        }
    }
    Ok(())
}

pub async fn use_lease(client: &Client) -> Result<(), Status> {
    let id = client.call(LeaseGrantRequest { ttl: 60, id: 0 }).await?.id;
    let key = format!("/leases/{id:x}").into();
    client.call(PutRequest { key, value: VALUE.into(), lease: id, ..Default::default() }).await?;
    let mut renewals = client.open(LeaseKeepAliveRequest { id }).await?;
    for _ in 0..3 {
        renewals.next().await?;
        renewals.send(LeaseKeepAliveRequest { id }).await?;
    }
    client.call(LeaseRevokeRequest { id }).await.map(drop)
}

pub fn record_visit(connection: &mut redis::Connection) -> RedisResult<()> {
    let key = format!("visits-{}", name());
    Script::new(RECORD_VISIT).key(key).arg(rand::random::<u32>()).invoke(connection)
}

pub fn lock(connection: &mut redis::Connection) -> RedisResult<()> {
    let (key, token) = (format!("lock-{}", name()), rand::random::<u64>());
    cmd("SET").arg(&key).arg(token).arg(&["NX", "PX", "30000"]).exec(connection)?;
    cmd("PEXPIRE").arg(&key).arg(30_000).exec(connection)?;
    Script::new(RELEASE).key(&key).arg(token).invoke(connection)
}

/// Sends 60 commands on different keys at once, which the server must keep in order.
pub fn pipeline(connection: &mut redis::Connection) -> RedisResult<()> {
    let mut commands = pipe();
    for _ in 0..20 {
        commands.set_ex(format!("cached-{}", name()), VALUE, 5).incr(format!("hits-{}", name()), 1);
        commands.get(name());
    }
    commands.exec(connection)
}
