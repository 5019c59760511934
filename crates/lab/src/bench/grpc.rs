//! gRPC load: the same clients for gryadka and etcd.

use std::io;
use std::time::{Duration, Instant};

use bytes::Bytes;
use client::Security;
use client::v3::{Client, Duplex, Status, prefix_range};
use etcd_proto::{WatchCreateRequest, WatchRequest};
use futures::future::{join_all, try_join_all};
use rand::RngCore;

use super::table::{KEYS, VALUE_BYTES};
use super::{BenchError, RunningCluster};

/// The number of clients, each with one request in flight.
const CLIENTS: usize = 64;
/// How long filling or watching may make no progress.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_AFTER: Duration = Duration::from_millis(20);
const PREFIX: &str = "key/";
const VALUE: &[u8] = &[b'v'; VALUE_BYTES];

/// Concurrent clients of a cluster's leader.
pub(super) struct Clients(Vec<Client>);

/// The result of a timed load.
pub(super) struct Sample {
    pub(super) failed: f64,
    pub(super) p99_ms: f64,
}

pub(super) fn key(number: u64) -> String {
    format!("{PREFIX}{number:08}")
}

pub(super) fn failed(status: Status) -> BenchError {
    BenchError::of_file("gRPC")(io::Error::other(status.message()))
}

impl Clients {
    pub(super) async fn connect(
        cluster: &RunningCluster,
        connections: usize,
    ) -> Result<Clients, Status> {
        let (url, anonymous) = (&cluster.urls[cluster.leader()], Security::default());
        let connections = (0..connections).map(|_| Client::connect_with(url, &anonymous));
        Ok(Clients(try_join_all(connections).await?.into_iter().cycle().take(CLIENTS).collect()))
    }

    pub(super) fn first(&self) -> &Client {
        &self.0[0]
    }

    /// Writes `count` keys, one per request, and retries failures.
    pub(super) async fn fill(
        &self,
        count: u64,
        key: fn(u64) -> String,
        value_bytes: usize,
    ) -> Result<(), Status> {
        let mut value = vec![0; value_bytes];
        rand::rng().fill_bytes(&mut value);
        let value = &Bytes::from(value);
        let writers = self.0.iter().zip(0..).map(|(client, first)| async move {
            for number in (first..count).step_by(CLIENTS) {
                let began = Instant::now();
                while let Err(status) = client.put(key(number), value.clone()).await {
                    if began.elapsed() > STALL_TIMEOUT {
                        return Err(status);
                    }
                    tokio::time::sleep(RETRY_AFTER).await;
                }
            }
            Ok(())
        });
        try_join_all(writers).await.map(drop)
    }

    /// Writes while `goes_on` holds, at least once per client. Fails if no write succeeds.
    pub(super) async fn put_while(&self, goes_on: impl Fn() -> bool) -> Result<Sample, Status> {
        let run = async |client: &Client| {
            let (mut latencies, mut errors) = (Vec::new(), Vec::new());
            loop {
                let sent = Instant::now();
                match client.put(key(rand::random_range(0..KEYS)), VALUE).await {
                    Ok(_) => latencies.push(sent.elapsed()),
                    Err(status) => {
                        errors.push(status);
                        tokio::time::sleep(RETRY_AFTER).await;
                    }
                }
                if !goes_on() {
                    return (latencies, errors);
                }
            }
        };
        let (latencies, errors): (Vec<_>, Vec<_>) =
            join_all(self.0.iter().map(run)).await.into_iter().unzip();
        let (mut latencies, mut errors) = (latencies.concat(), errors.concat());
        latencies.sort_unstable();
        let p99 = latencies.get(latencies.len() * 99 / 100).ok_or_else(|| errors.remove(0))?;
        Ok(Sample { failed: errors.len() as f64, p99_ms: p99.as_secs_f64() * 1e3 })
    }

    /// Creates watchers of all keys, each on its own stream.
    pub(super) async fn watchers(&self, count: usize) -> Result<Vec<Watcher>, Status> {
        try_join_all(self.0.iter().cycle().take(count).map(Watcher::create)).await
    }

    /// Makes each client write once, and waits until each watcher has all those writes, so that no
    /// server gains by falling behind and batching. Returns the number of events delivered.
    pub(super) async fn broadcast(&self, watchers: &mut [Watcher]) -> Result<usize, Status> {
        let writes = try_join_all(self.0.iter().zip(0..).map(|(it, n)| it.put(key(n), VALUE)));
        let events = try_join_all(watchers.iter_mut().map(|watcher| watcher.receive(CLIENTS)));
        let both = tokio::time::timeout(STALL_TIMEOUT, futures::future::try_join(writes, events));
        both.await.map_err(|_| Status::deadline_exceeded("a watcher stalled"))??;
        Ok(watchers.len() * CLIENTS)
    }
}

pub(super) struct Watcher {
    stream: Duplex<WatchRequest>,
    revision: i64,
}

impl Watcher {
    async fn create(client: &Client) -> Result<Watcher, Status> {
        let (key, range_end) = prefix_range(PREFIX);
        let mut stream =
            client.watch(WatchCreateRequest { key, range_end, ..Default::default() }).await?;
        let revision = stream.next().await?.header.unwrap_or_default().revision;
        Ok(Watcher { stream, revision })
    }

    async fn receive(&mut self, events: usize) -> Result<(), Status> {
        let last = self.revision + events as i64;
        while self.revision < last {
            for event in self.stream.next().await?.events {
                self.revision += 1;
                if event.kv.is_none_or(|kv| kv.mod_revision != self.revision) {
                    return Err(Status::data_loss("a watcher skipped or repeated a revision"));
                }
            }
        }
        Ok(())
    }
}
