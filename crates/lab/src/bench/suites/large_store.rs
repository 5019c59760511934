//! Benchmarks a store with 400 MB of values: how long a follower takes to catch up after every
//! value was replaced, and how much disk the members use after defragmentation.

use std::cell::Cell;
use std::time::{Duration, Instant};

use client::v3::Client;
use etcd_proto::{CompactionRequest, DefragmentRequest, StatusRequest};

use crate::bench::clients::closed_loop::fill_v3;
use crate::bench::clients::requests::key;
use crate::bench::error::Result;
use crate::bench::results::{Metric, Sample};
use crate::bench::testbed::{Nodes, POLL, Testbed};

const OBJECTS: u64 = 100_000;
const VALUE_BYTES: usize = 4_000;
const TIMEOUT: Duration = Duration::from_secs(600);
/// How long the disk is left alone before it is measured.
const REST: Duration = Duration::from_secs(10);

pub async fn measure(testbed: &mut Testbed, clients: &[Client]) -> Result<Sample> {
    let follower = testbed.select(Nodes::Followers).await[0];
    fill_v3(clients, OBJECTS, key, VALUE_BYTES).await?;
    testbed.cluster.nodes[follower].kill();
    fill_v3(clients, OBJECTS, key, VALUE_BYTES).await?;
    let revision = compact(&clients[0]).await?;

    let (began, is_behind) = (Instant::now(), Cell::new(true));
    testbed.cluster.nodes[follower].start()?;
    let (stall, seconds) = futures::join!(longest_put(&clients[0], &is_behind), async {
        let caught_up = tokio::time::timeout(TIMEOUT, reach(testbed, follower, revision)).await;
        is_behind.set(false);
        caught_up.map(|()| began.elapsed().as_secs_f64())
    });
    let seconds = seconds.map_err(|_| "a follower stays behind")?;

    for node in 0..testbed.urls.len() {
        testbed.v3_client(node).await?.with_timeout(TIMEOUT).call(DefragmentRequest {}).await?;
    }
    tokio::time::sleep(REST).await;
    let live_bytes = OBJECTS as f64 * (VALUE_BYTES * testbed.urls.len()) as f64;
    Ok(vec![
        (Metric::CatchUpSeconds, seconds),
        (Metric::StallMs, stall.as_secs_f64() * 1e3),
        (Metric::DefragmentedDisk, testbed.disk_bytes() as f64 / live_bytes),
    ])
}

/// Compacts the whole history, and returns the revision.
pub async fn compact(client: &Client) -> Result<i64> {
    let revision = client.put("probe", "").await?.header.unwrap_or_default().revision;
    client
        .clone()
        .with_timeout(TIMEOUT)
        .call(CompactionRequest { revision, physical: true })
        .await?;
    Ok(revision)
}

/// Waits until a member has applied a revision.
async fn reach(testbed: &Testbed, node: usize, revision: i64) {
    let applied = async || {
        let member = testbed.v3_client(node).await.ok()?;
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
