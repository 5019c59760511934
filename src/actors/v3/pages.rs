//! Reads history for lagging watchers, in bounded memory.
//!
//! A page holds whole revisions and belongs to one watcher, so one large deletion may be copied
//! many times. Large pages therefore wait until earlier ones have been sent.

use std::sync::Arc;

use etcd_proto::Error;
use mvcc::over_budget;
use mvcc::watch::{Fetch, Page};
use tokio::sync::{Mutex, Semaphore, watch};

use crate::raft::State;

/// How many small pages are read concurrently.
const MAX_SMALL_READS: usize = 2;
const SMALL_BYTES: usize = 512 << 10;
/// No large page is read while this much is unsent. The last one may exceed it.
const MAX_UNSENT_BYTES: usize = 256 << 20;

/// A member's reader of pages.
#[derive(Clone)]
pub(super) struct Pages {
    state: State,
    small_reads: Arc<Semaphore>,
    large_read: Arc<Mutex<()>>,
    unsent_bytes: watch::Sender<usize>,
}

impl Pages {
    pub fn new(state: State) -> Self {
        let small_reads = Arc::new(Semaphore::new(MAX_SMALL_READS));
        Pages { state, small_reads, large_read: Arc::default(), unsent_bytes: Default::default() }
    }

    /// Cancel-safe: a read that has begun keeps its turn until it ends.
    pub async fn read(&self, fetch: Fetch) -> Result<Page, Error> {
        let turn = self.small_reads.clone().acquire_owned().await;
        match self.run(fetch.clone(), SMALL_BYTES, turn).await {
            Err(error) if error == over_budget() => {}
            result => return result.map(|(page, _)| page),
        }
        let turn = self.large_read.clone().lock_owned().await;
        let mut unsent_bytes = self.unsent_bytes.subscribe();
        drop(unsent_bytes.wait_for(|bytes| *bytes < MAX_UNSENT_BYTES).await);
        let (mut page, _turn) = self.run(fetch, usize::MAX, turn).await?;
        let bytes = page.size_bytes();
        self.unsent_bytes.send_modify(|total| *total += bytes);
        page.attach(Unsent { bytes, total: self.unsent_bytes.clone() });
        Ok(page)
    }

    async fn run<Turn: Send + 'static>(
        &self,
        fetch: Fetch,
        budget_bytes: usize,
        turn: Turn,
    ) -> Result<(Page, Turn), Error> {
        let state = self.state.clone();
        let task = tokio::task::spawn_blocking(move || {
            let mut reader = state.v3();
            reader.set_budget(budget_bytes);
            Ok((fetch.run(&reader)?, turn))
        });
        task.await.map_err(|_| Error::Stopped)?
    }
}

struct Unsent {
    bytes: usize,
    total: watch::Sender<usize>,
}

impl Drop for Unsent {
    fn drop(&mut self) {
        self.total.send_modify(|total| *total -= self.bytes);
    }
}
