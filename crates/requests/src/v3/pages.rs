//! Reads history for lagging watchers, in bounded memory.
//!
//! A page holds whole revisions and belongs to one watcher, so one large deletion may be copied
//! many times. Large pages therefore wait until earlier ones have been sent. A revision that
//! exceeds the budget is read in parts, if its watcher accepts fragments.

use std::sync::Arc;

use disk::MemoryGauge;
use etcd_proto::Error;
use mvcc::over_budget;
use mvcc::watch::{Fetch, Page};
use raft::State;

use crate::clients::Limit;
use crate::context::Context;
use crate::memory::ReadSteps;

/// How many small pages are read concurrently.
const MAX_SMALL_READS: usize = 2;
const SMALL_BYTES: usize = 512 << 10;

/// A member's reader of pages.
#[derive(Clone)]
pub(super) struct Pages {
    context: Arc<Context>,
    state: State,
    small_reads: Limit,
    large_read: Limit,
}

impl Pages {
    pub fn new(context: Arc<Context>, state: State) -> Self {
        let [small_reads, large_read] = [MAX_SMALL_READS, 1].map(Limit::with_unbounded_queue);
        Pages { context, state, small_reads, large_read }
    }

    pub fn memory(&self) -> &MemoryGauge {
        &self.context.headroom.gauge
    }

    /// Cancel-safe: a read that has begun keeps its turn until it ends.
    pub async fn read(&self, mut fetch: Fetch) -> Result<Page, Error> {
        let turn = self.small_reads.take(1).await;
        let (result, turn) = self.run(fetch.clone(), SMALL_BYTES, turn).await?;
        drop(turn);
        match result {
            Err(error) if error == over_budget() => {}
            result => return result,
        }
        let budget = &self.context.memory().v3_watchers;
        let mut steps = ReadSteps::new(budget, self.memory(), SMALL_BYTES);
        loop {
            if let Err(error) = steps.advance().await {
                log::warn!("a v3 watcher is canceled: {error}");
                return Ok(Page::refused(error.to_string()));
            }
            if steps.exceeds_budget() {
                fetch = fetch.in_parts();
            }
            let turn = self.large_read.take(1).await;
            let memory = budget.reserve_eventually(steps.reserved_bytes).await;
            let (result, (_turn, mut memory)) =
                self.run(fetch.clone(), steps.limit_bytes(), (turn, memory)).await?;
            match result {
                Err(error) if error == over_budget() => {}
                result => {
                    let mut page = result?;
                    memory.shrink_to(page.size_bytes());
                    page.attach(memory);
                    return Ok(page);
                }
            }
        }
    }

    async fn run<Turn: Send + 'static>(
        &self,
        fetch: Fetch,
        budget_bytes: usize,
        turn: Turn,
    ) -> Result<(Result<Page, Error>, Turn), Error> {
        let state = self.state.clone();
        let task = self.context.blocking((), move || {
            let mut reader = state.v3();
            reader.set_budget(budget_bytes);
            (fetch.run(&reader), turn)
        });
        task.await.map_err(|_| Error::Stopped)
    }
}
