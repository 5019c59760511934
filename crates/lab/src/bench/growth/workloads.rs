//! The workload of each [`Accumulation`]. Its setup and its measured work both scale with `count`.

use std::str::FromStr;
use std::time::Duration;

use client::v3::{Client, Duplex, Status, prefix_range};
use etcd_proto::request_op::Request;
use etcd_proto::watch_request::RequestUnion;
use etcd_proto::{
    CompactionRequest, DeleteRangeRequest, LeaseGrantRequest, LeaseRevokeRequest, PutRequest,
    RequestOp, TxnRequest, WatchCreateRequest, WatchRequest,
};
use futures::{StreamExt, TryStreamExt, stream};
use serde::{Deserialize, Serialize};

const IN_FLIGHT: usize = 32;
const TXN_PUTS: usize = 100;
const TIMEOUT: Duration = Duration::from_secs(60);
/// The keys per lease: enough keys of `LEASE_KEY_BYTES` that a revocation is stored as a range.
const LEASE_KEYS: usize = 100;
const LEASE_KEY_BYTES: usize = 320;
/// How many unrelated keys the setup writes for each watcher, or for each deletion of the prefix.
const UNRELATED: usize = 20;
const VERSIONED_KEYS: usize = 4;

/// A workload that piles up one kind of v3 state, to check that its cost grows only linearly.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, derive_more::Display)]
#[serde(rename_all = "kebab-case")]
#[display(rename_all = "lowercase")]
pub enum Accumulation {
    /// Revokes many leases whose keys are interleaved.
    Leases,
    /// Starts many watchers of rarely changed keys, at a revision before many writes to other keys.
    Watchers,
    /// Writes many versions of a few keys, replays them in a watch, and compacts them.
    Versions,
    /// Repeatedly deletes a prefix that once had many keys.
    Deletes,
}

impl Accumulation {
    /// All workloads.
    pub const ALL: &[Accumulation] = &[Self::Leases, Self::Watchers, Self::Versions, Self::Deletes];

    /// The workload's base size N. It is measured at N and at 10N.
    pub(super) fn count(self) -> usize {
        match self {
            Self::Leases => 100,
            Self::Watchers | Self::Deletes => 500,
            Self::Versions => 5_000,
        }
    }
}

impl FromStr for Accumulation {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        serde_json::from_value(text.into()).map_err(|error| error.to_string())
    }
}

/// Writes the keys and leases that the workload needs into a new cluster. This is not measured.
pub(super) async fn prepare(
    what: Accumulation,
    client: &Client,
    count: usize,
) -> Result<(), Status> {
    match what {
        Accumulation::Leases => {
            repeat(count, async |number| {
                let id = number as i64 + 1;
                client.call(LeaseGrantRequest { id, ttl: 3600 }).await?;
                let key = |at| format!("{at:03}/{id:0LEASE_KEY_BYTES$}");
                client.call(txn((0..LEASE_KEYS).map(|at| put(key(at), id)))).await
            })
            .await
        }
        Accumulation::Watchers => {
            fill(client, "busy", UNRELATED * count).await?;
            fill(client, "quiet", count).await
        }
        Accumulation::Versions => Ok(()),
        Accumulation::Deletes => fill(client, "jobs", UNRELATED * count).await,
    }
}

/// Runs the part that is measured.
pub(super) async fn run(what: Accumulation, client: &Client, count: usize) -> Result<(), Status> {
    match what {
        Accumulation::Leases => {
            repeat(count, |number| client.call(LeaseRevokeRequest { id: number as i64 + 1 })).await
        }
        Accumulation::Watchers => resume(client, count).await,
        Accumulation::Versions => {
            let puts = || (0..VERSIONED_KEYS).map(|number| put(key("hot", number), 0));
            repeat(count, |_| client.call(txn(puts()))).await?;
            let (key, range_end) = prefix_range("hot/");
            let create = WatchCreateRequest { key, range_end, prev_kv: true, ..from_the_start() };
            receive(&mut client.watch(create).await?, VERSIONED_KEYS * count).await?;
            let compaction = CompactionRequest { revision: count as i64, physical: true };
            client.call(compaction).await.map(drop)
        }
        Accumulation::Deletes => {
            let (key, range_end) = prefix_range("jobs/");
            let clear = DeleteRangeRequest { key, range_end, prev_kv: false };
            // Sequential, so that each deletion finds a key and is stored.
            for _ in 0..count {
                client.put("jobs/next", "").await?;
                client.call(clear.clone()).await?;
            }
            Ok(())
        }
    }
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
