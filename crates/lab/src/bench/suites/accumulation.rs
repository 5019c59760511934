//! Finds quadratic costs in the v3 keyspace. Each workload piles up one kind of state on a single
//! node, at its base size and at ten times that.

use client::v3::{Client, Duplex, Status, prefix_range};
use etcd_proto::request_op::Request;
use etcd_proto::watch_request::RequestUnion;
use etcd_proto::{
    CompactionRequest, DeleteRangeRequest, LeaseGrantRequest, LeaseRevokeRequest, PutRequest,
    RequestOp, TxnRequest, WatchCreateRequest, WatchRequest,
};
use futures::{StreamExt, TryStreamExt, stream};

use crate::bench::options::Setup;
use crate::bench::results::Metric;
use crate::bench::server::Subject;
use crate::bench::testbed::TIMEOUT;
use crate::bench::workload::{Schedule, Suite, Workload};

const IN_FLIGHT: usize = 32;
const TXN_PUTS: usize = 100;
/// The keys per lease: enough keys of `LEASE_KEY_BYTES` that a revocation is stored as a range.
const LEASE_KEYS: usize = 100;
const LEASE_KEY_BYTES: usize = 320;
/// How many unrelated keys the setup writes for each watcher, or for each deletion of the prefix.
const UNRELATED: usize = 20;
const VERSIONED_KEYS: usize = 4;

pub fn suites() -> [Suite; 4] {
    let quiet_keys = async |client: &Client, count| {
        fill(client, "busy", UNRELATED * count).await?;
        fill(client, "quiet", count).await
    };
    let revoke = async |client: &Client, count| {
        repeat(count, |number| client.call(LeaseRevokeRequest { id: number as i64 + 1 })).await
    };
    [
        suite("leases", 100, grant, revoke),
        suite("watchers", 500, quiet_keys, resume),
        suite("versions", 5_000, async |_, _| Ok(()), replay_versions),
        suite("deletes", 500, async |it, count| fill(it, "jobs", UNRELATED * count).await, delete),
    ]
}

/// Measures the server's CPU time for `work`, but not for `prepare`, and for a restart after it.
fn suite(
    name: &'static str,
    base_count: usize,
    prepare: impl AsyncFn(&Client, usize) -> Result<(), Status> + Copy + 'static,
    work: impl AsyncFn(&Client, usize) -> Result<(), Status> + Copy + 'static,
) -> Suite {
    let workloads = [base_count, 10 * base_count].map(|count| {
        let name = format!("{name}-{count}");
        let workload = Workload::new(name, &[Subject::Raft], async move |testbed| {
            let client = testbed.v3_client(0).await?;
            prepare(&client, count).await?;
            let before = testbed.cpu_time();
            work(&client, count).await?;
            let seconds = testbed.cpu_time().saturating_sub(before).as_secs_f64();
            testbed.crash_and_restart().await?;
            let restart_seconds = testbed.cpu_time().as_secs_f64();
            Ok(vec![(Metric::CpuSeconds, seconds), (Metric::RestartCpuSeconds, restart_seconds)])
        });
        Workload { setup: Setup { nodes: 1, ..Setup::default() }, ..workload }
    });
    Suite::new(name, Schedule::Alone, workloads.into())
}

/// Grants leases whose keys are interleaved.
async fn grant(client: &Client, count: usize) -> Result<(), Status> {
    repeat(count, async |number| {
        let id = number as i64 + 1;
        client.call(LeaseGrantRequest { id, ttl: 3600 }).await?;
        let key = |at| format!("{at:03}/{id:0LEASE_KEY_BYTES$}");
        client.call(txn((0..LEASE_KEYS).map(|at| put(key(at), id)))).await
    })
    .await
}

/// Writes many versions of a few keys, replays them in a watch, and compacts them.
async fn replay_versions(client: &Client, count: usize) -> Result<(), Status> {
    let puts = || (0..VERSIONED_KEYS).map(|number| put(key("hot", number), 0));
    repeat(count, |_| client.call(txn(puts()))).await?;
    let (key, range_end) = prefix_range("hot/");
    let create = WatchCreateRequest { key, range_end, prev_kv: true, ..from_the_start() };
    receive(&mut client.watch(create).await?, VERSIONED_KEYS * count).await?;
    client.call(CompactionRequest { revision: count as i64, physical: true }).await.map(drop)
}

/// Repeatedly deletes a prefix that once had many keys.
async fn delete(client: &Client, count: usize) -> Result<(), Status> {
    let (key, range_end) = prefix_range("jobs/");
    let clear = DeleteRangeRequest { key, range_end, prev_kv: false };
    // Sequential, so that each deletion finds a key and is stored.
    for _ in 0..count {
        client.put("jobs/next", "").await?;
        client.call(clear.clone()).await?;
    }
    Ok(())
}

/// Watches each key under `quiet/` from revision 1, on one stream, and awaits all their events.
async fn resume(client: &Client, count: usize) -> Result<(), Status> {
    let create =
        |number| WatchCreateRequest { key: key("quiet", number).into(), ..from_the_start() };
    let mut stream = client.watch(create(0)).await?;
    for number in 1..count {
        if number % IN_FLIGHT == 0 {
            receive(&mut stream, IN_FLIGHT).await?;
        }
        let request_union = Some(RequestUnion::CreateRequest(create(number)));
        stream.send(WatchRequest { request_union }).await?;
    }
    receive(&mut stream, (count - 1) % IN_FLIGHT + 1).await
}

fn from_the_start() -> WatchCreateRequest {
    WatchCreateRequest { start_revision: 1, ..WatchCreateRequest::default() }
}

async fn receive(stream: &mut Duplex<WatchRequest>, mut events: usize) -> Result<(), Status> {
    while events > 0 {
        let response = tokio::time::timeout(TIMEOUT, stream.next()).await;
        let response = response.map_err(|_| Status::deadline_exceeded("a watcher stalled"))??;
        let left = events.checked_sub(response.events.len());
        events = left.ok_or_else(|| Status::data_loss("a watcher repeated an event"))?;
    }
    Ok(())
}

/// Writes `count` keys under `prefix`. `count` must be a multiple of [`TXN_PUTS`].
async fn fill(client: &Client, prefix: &str, count: usize) -> Result<(), Status> {
    let puts = |batch| (0..TXN_PUTS).map(move |at| put(key(prefix, batch * TXN_PUTS + at), 0));
    repeat(count / TXN_PUTS, |batch| client.call(txn(puts(batch)))).await
}

async fn repeat<T>(
    count: usize,
    call: impl AsyncFn(usize) -> Result<T, Status>,
) -> Result<(), Status> {
    let calls = stream::iter(0..count).map(|number| call(number));
    calls.buffer_unordered(IN_FLIGHT).try_for_each(async |_| Ok(())).await
}

fn key(prefix: &str, number: usize) -> String {
    format!("{prefix}/{number:08}")
}

fn put(key: String, lease: i64) -> RequestOp {
    let put = PutRequest { key: key.into(), value: "v".into(), lease, ..PutRequest::default() };
    RequestOp { request: Some(Request::RequestPut(put)) }
}

fn txn(puts: impl Iterator<Item = RequestOp>) -> TxnRequest {
    TxnRequest { success: puts.collect(), ..TxnRequest::default() }
}
