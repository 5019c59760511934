//! Fills a cluster, then deletes and compacts three quarters of the data while clients write.

use std::cell::Cell;
use std::time::{Duration, Instant};

use client::v3::{Client, Status, prefix_range};
use etcd_proto::{CompactionRequest, DeleteRangeRequest};

use super::RunningCluster;
use super::grpc::Clients;
use super::table::Metric;

const VALUE_BYTES: usize = 64 << 10;
const COMPACT_TIMEOUT: Duration = Duration::from_secs(3600);

/// Names a key. Every fourth one is kept, so that the store must move live data to free any file.
fn key(number: u64) -> String {
    format!("{}/{number:08}", if number.is_multiple_of(4) { "kept" } else { "deleted" })
}

/// Runs the workload. The client load ends when disk use has not fallen for `settle`.
pub(super) async fn measure(
    cluster: &RunningCluster,
    clients: &Clients,
    bytes: u64,
    settle: Duration,
) -> Result<Vec<(Metric, f64)>, Status> {
    let client = clients.first();
    let first_term = term(client).await?;
    clients.fill(bytes.div_ceil(VALUE_BYTES as u64), key, VALUE_BYTES).await?;
    let (full, is_running) = (cluster.disk_bytes(), Cell::new(true));
    let (load, shrunk) = futures::join!(clients.put_while(|| is_running.get()), async {
        let shrunk = shrink(cluster, client, settle).await;
        is_running.set(false);
        shrunk
    });
    let (load, (least, took)) = (load?, shrunk?);
    Ok(vec![
        (Metric::CompactionElections, (term(client).await? - first_term) as f64),
        (Metric::CompactionErrors, load.failed),
        (Metric::CompactionP99, load.p99_ms),
        (Metric::CompactionSeconds, took.as_secs_f64()),
        (Metric::CompactionDisk, least as f64 / full as f64),
    ])
}

/// Deletes and compacts three quarters of the keys. Returns the lowest disk use in bytes that
/// follows, and how long it took to get there.
async fn shrink(
    cluster: &RunningCluster,
    client: &Client,
    settle: Duration,
) -> Result<(u64, Duration), Status> {
    let (client, began) = (client.clone().with_timeout(COMPACT_TIMEOUT), Instant::now());
    let (key, range_end) = prefix_range("deleted/");
    let deleted = client.call(DeleteRangeRequest { key, range_end, prev_kv: false }).await?;
    let revision = deleted.header.unwrap_or_default().revision;
    client.call(CompactionRequest { revision, physical: true }).await?;
    let mut least = (cluster.disk_bytes(), began.elapsed());
    while began.elapsed() < least.1 + settle {
        tokio::time::sleep(settle / 10).await;
        least = least.min((cluster.disk_bytes(), began.elapsed()));
    }
    Ok(least)
}

async fn term(client: &Client) -> Result<u64, Status> {
    Ok(client.put("term", "").await?.header.unwrap_or_default().raft_term)
}
