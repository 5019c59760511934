//! Benchmarks a store with 400 MB of values: how long a follower takes to catch up after every
//! value was replaced, and how much disk the members use after defragmentation.

use std::cell::Cell;
use std::time::{Duration, Instant};

use client::Security;
use client::v3::{Client, Status};
use etcd_proto::{CompactionRequest, DefragmentRequest, StatusRequest};

use super::grpc::{self, Clients};
use super::table::Metric;
use super::{BenchError, RunningCluster};

const OBJECTS: u64 = 100_000;
const VALUE_BYTES: usize = 4_000;
const TIMEOUT: Duration = Duration::from_secs(600);
const POLL: Duration = Duration::from_millis(20);
/// How long the disk is left alone before it is measured.
const REST: Duration = Duration::from_secs(10);

pub(super) async fn measure(
    cluster: &mut RunningCluster,
    clients: &Clients,
) -> Result<Vec<(Metric, f64)>, BenchError> {
    let (client, follower) = (clients.first(), (cluster.leader() + 1) % cluster.urls.len());
    let fill = || clients.fill(OBJECTS, grpc::key, VALUE_BYTES);
    fill().await.map_err(grpc::failed)?;
    cluster.kill(follower);
    fill().await.map_err(grpc::failed)?;
    let revision = compact(client).await.map_err(grpc::failed)?;

    let (began, is_behind) = (Instant::now(), Cell::new(true));
    cluster.launch(follower)?;
    let (stall, seconds) = futures::join!(longest_put(client, &is_behind), async {
        let caught_up = tokio::time::timeout(TIMEOUT, reach(&cluster.urls[follower], revision));
        let seconds = caught_up.await.map(|()| began.elapsed().as_secs_f64());
        is_behind.set(false);
        seconds.map_err(|_| grpc::failed(Status::deadline_exceeded("a follower stays behind")))
    });
    let seconds = seconds?;

    for url in &cluster.urls {
        let member = Client::connect_with(url, &Security::default()).await.map_err(grpc::failed)?;
        member.with_timeout(TIMEOUT).call(DefragmentRequest {}).await.map_err(grpc::failed)?;
    }
    tokio::time::sleep(REST).await;
    let live_bytes = OBJECTS as f64 * (VALUE_BYTES * cluster.urls.len()) as f64;
    Ok(vec![
        (Metric::ReturnSeconds, seconds),
        (Metric::ReturnStall, stall.as_secs_f64() * 1e3),
        (Metric::DefragmentedDisk, cluster.disk_bytes() as f64 / live_bytes),
    ])
}

async fn compact(client: &Client) -> Result<i64, Status> {
    let revision = client.put("probe", "").await?.header.unwrap_or_default().revision;
    let compactor = client.clone().with_timeout(TIMEOUT);
    compactor.call(CompactionRequest { revision, physical: true }).await.map(|_| revision)
}

/// Waits until a member has applied a revision.
async fn reach(url: &str, revision: i64) {
    let applied = async || {
        let member = Client::connect_with(url, &Security::default()).await.ok()?;
        Some(member.call(StatusRequest {}).await.ok()?.header?.revision)
    };
    while applied().await < Some(revision) {
        tokio::time::sleep(POLL).await;
    }
}

/// Writes a key repeatedly while `goes_on` is set. Returns the longest wait for a successful put.
async fn longest_put(client: &Client, goes_on: &Cell<bool>) -> Duration {
    let mut longest = Duration::ZERO;
    while goes_on.get() {
        let began = Instant::now();
        while client.put("probe", "").await.is_err() && goes_on.get() {
            tokio::time::sleep(POLL).await;
        }
        longest = longest.max(began.elapsed());
        tokio::time::sleep(POLL).await;
    }
    longest
}
