//! Fills a cluster, then deletes and compacts three quarters of the data while clients write.

use std::cell::Cell;
use std::time::{Duration, Instant};

use client::v3::{Client, Status, prefix_range};
use etcd_proto::{CompactionRequest, DeleteRangeRequest};

use crate::bench::clients::closed_loop::{fill_v3, repeat};
use crate::bench::clients::requests::random_key;
use crate::bench::error::Result;
use crate::bench::meter;
use crate::bench::options::VALUE;
use crate::bench::results::{Metric, Sample};
use crate::bench::testbed::Testbed;

const VALUE_BYTES: usize = 64 << 10;
const COMPACT_TIMEOUT: Duration = Duration::from_secs(3600);

/// Names a key. Every fourth one is kept, so that the store must move live data to free any file.
fn key(number: u64) -> String {
    format!("{}/{number:08}", if number.is_multiple_of(4) { "kept" } else { "deleted" })
}

pub async fn measure(testbed: &Testbed, clients: &[Client], bytes: u64) -> Result<Sample> {
    let first_term = term(&clients[0]).await?;
    fill_v3(clients, bytes.div_ceil(VALUE_BYTES as u64), key, VALUE_BYTES).await?;
    let (full, is_running) = (testbed.disk_bytes(), Cell::new(true));
    let put = async |client: &mut Client| client.put(random_key(), VALUE).await;
    let load = meter::measure(testbed, repeat(clients.to_vec(), || is_running.get(), put));
    let (sample, shrunk) = futures::join!(load, async {
        let shrunk = shrink(testbed, &clients[0]).await;
        is_running.set(false);
        shrunk
    });
    let (mut sample, (least, took)) = (sample?, shrunk?);
    sample.push((Metric::Elections, (term(&clients[0]).await? - first_term) as f64));
    sample.push((Metric::FreeSeconds, took.as_secs_f64()));
    sample.push((Metric::DiskShare, least as f64 / full as f64));
    Ok(sample)
}

/// Deletes and compacts three quarters of the keys. Returns the lowest disk use in bytes that
/// follows, and how long it took to get there.
async fn shrink(testbed: &Testbed, client: &Client) -> Result<(u64, Duration)> {
    let (client, began) = (client.clone().with_timeout(COMPACT_TIMEOUT), Instant::now());
    let (key, range_end) = prefix_range("deleted/");
    let deleted = client.call(DeleteRangeRequest { key, range_end, prev_kv: false }).await?;
    let revision = deleted.header.unwrap_or_default().revision;
    client.call(CompactionRequest { revision, physical: true }).await?;
    // The wait ends when disk use has not fallen for this long.
    let settle = testbed.duration() * 2;
    let mut least = (testbed.disk_bytes(), began.elapsed());
    while began.elapsed() < least.1 + settle {
        tokio::time::sleep(settle / 10).await;
        least = least.min((testbed.disk_bytes(), began.elapsed()));
    }
    Ok(least)
}

async fn term(client: &Client) -> Result<u64, Status> {
    Ok(client.put("term", "").await?.header.unwrap_or_default().raft_term)
}
