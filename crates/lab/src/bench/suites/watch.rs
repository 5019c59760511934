//! Delivers events to many v3 watchers, each on its own stream.

use std::time::Instant;

use client::v3::{Client, Duplex, Status, prefix_range};
use etcd_proto::{WatchCreateRequest, WatchRequest};
use futures::future::{try_join, try_join_all};

use crate::bench::clients::requests::{KEY_PREFIX, key};
use crate::bench::error::Result;
use crate::bench::meter::{self, Outcome};
use crate::bench::options::VALUE;
use crate::bench::results::Sample;
use crate::bench::testbed::{PROGRESS_TIMEOUT, Testbed};

/// In each step, every client writes once. The next step begins when each watcher has all those
/// writes, so that no server gains by falling behind and batching.
pub async fn measure(testbed: &Testbed, clients: &[Client], watchers: usize) -> Result<Sample> {
    let mut watchers =
        try_join_all(clients.iter().cycle().take(watchers).map(Watcher::create)).await?;
    let load = async {
        let (began, mut outcome) = (Instant::now(), Outcome::default());
        while outcome.elapsed <= testbed.duration() {
            let writes = try_join_all(clients.iter().zip(0..).map(|(it, n)| it.put(key(n), VALUE)));
            let events = try_join_all(watchers.iter_mut().map(|it| it.receive(clients.len())));
            let both = tokio::time::timeout(PROGRESS_TIMEOUT, try_join(writes, events));
            both.await.map_err(|_| "a watcher stalled")??;
            outcome.succeeded += (watchers.len() * clients.len()) as u64;
            outcome.elapsed = began.elapsed();
        }
        Ok(outcome)
    };
    meter::measure(testbed, load).await
}

/// A watcher of all keys that `key` names.
pub struct Watcher {
    pub stream: Duplex<WatchRequest>,
    revision: i64,
}

impl Watcher {
    pub async fn create(client: &Client) -> Result<Watcher, Status> {
        let (key, range_end) = prefix_range(KEY_PREFIX);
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
