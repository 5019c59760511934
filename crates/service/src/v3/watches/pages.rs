//! Reads history in bounded memory, for *lagging* etcd v3 watchers, whose next events are only in
//! the store. The watch actor (`fan_out.rs`) calls `Pages::read`, and a `Fetch` says what to read.
//!
//! A *page* is a batch of events from whole revisions. Each watcher's connection copies it, so it
//! reserves memory for each watcher until it has been sent. A revision that exceeds the watchers'
//! memory budget is read in chunks, if its watcher accepts fragments.
//!
//! The *pool* is the free memory from which all responses reserve. A *turn* is a slot in a limit on
//! concurrent reads. Two sizes decide how a page is handled:
//!
//! - `SMALL_BYTES` decides how it is read. A page up to this size is read first and then reserved.
//!   A larger page is reserved first, from the pool and from a *share* (the budget `v3_watchers`).
//! - `LARGE_BYTES` (2 MiB) decides which budget holds it until it is sent. A page up to this size
//!   belongs in `small_pages`, and a larger page stays in the share.

use std::sync::Arc;

use etcd_proto::Error;
use mvcc::watch::{Fetch, Page};
use raft::State;
use storage::SharedAccount;
use tokio::time::Instant;

use super::shared_pages::SharedPages;
use crate::clients::{Limit, Transfer};
use crate::memory::read_steps::ReadSteps;
use crate::memory::{Encoding, LARGE_BYTES, RESPONSE_TIMEOUT, Reservation};
use crate::node::context::Context;
use crate::v3::errors::v3_error;

/// How many small pages are read concurrently.
const MAX_SMALL_READS: usize = 2;
const SMALL_BYTES: usize = 512 << 10;

/// The pool memory that a page of this size needs until it is sent: the page and its encoded copy.
/// For gRPC, the copy of a page of up to `LARGE_BYTES` is negligible and is left out, because gRPC
/// sends large events without copying them, and frees the others as it copies them.
fn pooled_bytes(page_bytes: usize, encoding: Encoding) -> usize {
    match encoding {
        Encoding::Protobuf if page_bytes <= LARGE_BYTES => page_bytes,
        _ => encoding.pooled_bytes(page_bytes),
    }
}

/// Holds a page's memory until its last event has been sent. If others wait for that memory, a
/// connection that reads its pages slowly is closed.
struct PageReservation {
    _memory: Reservation,
    transfer: Transfer,
    bytes: usize,
}

impl Drop for PageReservation {
    fn drop(&mut self) {
        self.transfer.advance(self.bytes);
    }
}

fn with_memory(mut page: Page, memory: Reservation, encoding: Encoding) -> Page {
    let bytes = page.size_bytes();
    let transfer = Transfer::pinning(pooled_bytes(bytes, encoding));
    page.attach(PageReservation { _memory: memory, transfer, bytes });
    page
}

/// Reads pages of history for all lagging watchers of a member, a few at a time.
#[derive(Clone)]
pub(crate) struct Pages {
    context: Arc<Context>,
    state: State,
    small_reads: Limit,
    large_read: Limit,
    /// Lets watchers that wait for the same small page share one read.
    shared: Arc<SharedPages>,
}

impl Pages {
    pub fn new(context: Arc<Context>, state: State) -> Self {
        let [small_reads, large_read] = [MAX_SMALL_READS, 1].map(Limit::with_unbounded_queue);
        Pages { context, state, small_reads, large_read, shared: Arc::default() }
    }

    pub(crate) fn shared_account(&self) -> &SharedAccount {
        &self.context.accountant.shared_account
    }

    /// Reads a page. Cancel-safe: a read that has begun keeps its concurrency slot until it ends.
    pub async fn read(&self, fetch: Fetch, encoding: Encoding) -> Result<Page, Error> {
        match self.read_small(&fetch, encoding).await {
            Err(Error::ResponseTooLarge) => self.read_large(fetch, encoding).await,
            result => result,
        }
    }

    /// Reads a page of up to `SMALL_BYTES`. Its size is known only afterwards, so if that much
    /// memory is not free, the page is dropped and read again once it is. Waiters hold no memory.
    async fn read_small(&self, fetch: &Fetch, encoding: Encoding) -> Result<Page, Error> {
        let budget = &self.context.memory().small_pages;
        let mut memory = budget.nothing();
        loop {
            // Register before queuing, so that a watcher ahead that reads this page keeps it.
            let waiter = self.shared.join(fetch);
            let turn = self.small_reads.take(1).await;
            let (result, turn) = match waiter.page() {
                Some(page) => (Ok(page), turn),
                None => self.run(fetch.clone(), SMALL_BYTES, turn).await?,
            };
            let page = result?;
            let bytes = pooled_bytes(page.size_bytes(), encoding);
            if memory.try_resize(bytes) {
                // Keep the page for other watchers that wait for it, if there is memory for that.
                waiter.offer(&page, || budget.try_reserve(page.size_bytes()));
                return Ok(with_memory(page, memory, encoding));
            }
            drop((page, memory, turn, waiter));
            memory = budget.reserve_eventually(bytes, bytes).await;
        }
    }

    /// Reads a page above `SMALL_BYTES`. Its size is unknown, so `ReadSteps` raises the memory
    /// limit at each attempt. If no limit suffices, the returned page cancels the watcher.
    async fn read_large(&self, mut fetch: Fetch, encoding: Encoding) -> Result<Page, Error> {
        let shares = self.context.memory();
        let deadline = Instant::now() + RESPONSE_TIMEOUT;
        let mut steps = ReadSteps::new(shares, &shares.v3_watchers, encoding, 2 * SMALL_BYTES);
        loop {
            let turn = self.large_read.take(1).await;
            let memory = steps.reserve(None).await.map_err(v3_error)?;
            // The attempt wants over half of the share, or more than the pool has granted.
            if steps.is_huge() {
                fetch = fetch.in_parts();
            }
            let (result, (turn, mut memory)) =
                self.run(fetch.clone(), steps.limit_bytes, (turn, memory)).await?;
            drop(turn);
            match result {
                Err(Error::ResponseTooLarge) => drop(memory),
                result => {
                    let page = result?;
                    let bytes = pooled_bytes(page.size_bytes(), encoding);
                    memory.shrink_with_pool(page.size_bytes(), bytes);
                    // Move the reservation to `small_pages` if possible, because a few dozen
                    // stalled watchers would fill the share.
                    let is_small = page.size_bytes() <= LARGE_BYTES;
                    let moved = is_small.then(|| shares.small_pages.try_reserve(bytes)).flatten();
                    return Ok(with_memory(page, moved.unwrap_or(memory), encoding));
                }
            }
            if let Err(error) = steps.advance(deadline).await {
                log::warn!("a v3 watcher is canceled: {error}");
                return Ok(Page::refused(error.to_string()));
            }
        }
    }

    /// Runs a fetch on a blocking thread. That thread holds `turn` until the read ends, even if the
    /// caller is dropped.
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
