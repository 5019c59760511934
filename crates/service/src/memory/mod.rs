//! The memory that requests, responses and events in transit may hold. Read `Memory` below first,
//! then `budget/mod.rs`.
//!
//! Work reserves its bytes before it allocates them, and waits for its client's turn if they are
//! not free.
//!
//! All responses, listings and pages of history take from one *pool*: the memory that the stored
//! data leaves free, as computed by `health::capacity::ResourceAccount`. Requests shrink the pool
//! but never wait for it, because a request is held until its response, which needs the pool, has
//! been built.
//!
//! Messages also share one *budget*: the configured size, or the free memory if that is less.
//! Each kind of message has a *share* of it with its own queue, and may take only a fraction of
//! what the other kinds leave, so no kind starves another. Nothing waits for a share while holding
//! part of that share or of the pool, and work that needs several takes them in the order requests,
//! responses, listings, pool. So waiting cannot deadlock.
//!
//! A stalled watcher holds the batch of old events that it is being sent, and the next one. Such
//! batches get only a part of the pool, so that they cannot keep reads waiting. Once stalled
//! watchers have used up that part, a healthy watcher that lags waits too.

mod budget;
pub(crate) mod calls;
pub mod connections;
pub mod machine;
pub(crate) mod meter;
mod outgoing;
mod queue;
pub(crate) mod read_steps;
mod spool;

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::time::Duration;

use config::MemoryBudget;
use health::capacity::{Measurement, Traffic};
use health::status::MemoryBudgets;
use kv::RequestError;
use tokio::time::Instant;

pub(crate) use self::budget::LARGE_BYTES;
use self::budget::Total;
pub use self::budget::{Budget, Reservation};
pub use self::calls::Calls;
pub use self::outgoing::Outgoing;
pub use self::queue::Queue;
pub use self::read_steps::Encoding;
pub use self::spool::Spool;
use crate::clients::Registry;

/// Messages up to this size need no reservation, so that large ones cannot keep them out. The
/// limits on connections and on [`Calls`] bound them.
pub const SMALL_BYTES: usize = 16 << 10;
/// How long a v3 response may wait for memory. A client's own deadline ends the wait earlier.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
const MAX_DEFAULT_BYTES: u64 = 1 << 30;

/// A node's memory budgets: the pool, and one share for each kind of message.
pub struct Memory {
    setting: Option<MemoryBudget>,
    /// The latest limit of the process, or 0 while that is unknown.
    limit_bytes: AtomicU64,
    total: Arc<Total>,
    /// All responses, listings and pages of history, until they have been sent.
    pub pool: Arc<Budget>,
    /// The largest reservation that the pool can grant while nothing else is in transit.
    largest_bytes: AtomicUsize,
    /// The response size that is served even if the pool is smaller; such a response runs alone.
    sure_bytes: AtomicUsize,
    /// Large client requests, from their first bytes until they have been executed.
    pub requests: Arc<Budget>,
    /// Messages already in memory that wait for another share, or for their stream's handler.
    pub backlog: Arc<Budget>,
    /// Lease renewals that have arrived but not been processed.
    pub renewals: Arc<Budget>,
    /// Requests of v3 watch streams that have arrived but not been processed.
    pub watch_requests: Arc<Budget>,
    /// Large batches from other nodes, until they have been served.
    pub peers: Arc<Budget>,
    /// Large responses to reads, until they have been sent.
    pub read_responses: Arc<Budget>,
    /// Large responses to writes, until they have been sent.
    pub write_responses: Arc<Budget>,
    /// Directory listings that are being built.
    pub listings: Arc<Budget>,
    /// Events queued for v2 watchers.
    pub v2_watchers: Arc<Budget>,
    /// Large *pages* of history (batches of old events) for lagging v3 watchers.
    pub v3_watchers: Arc<Budget>,
    /// Pages of history of up to `LARGE_BYTES`. Each stalled watcher holds one, and no connection
    /// is closed for so little, so they are bounded by the pool and not by the smaller budget.
    pub(crate) small_pages: Arc<Budget>,
    /// Moves the responses of slow readers to disk, which frees their memory.
    pub spool: Spool,
}

impl Memory {
    pub(crate) fn new(setting: Option<MemoryBudget>, clients: &Arc<Registry>) -> Memory {
        let total_bytes = setting.map_or(MAX_DEFAULT_BYTES, MemoryBudget::bytes);
        let total = Arc::new(Total { bytes: to_usize(total_bytes).into(), ..Total::default() });
        let budget = |name| Budget::new(name, 0, clients.clone());
        // The number is a divisor: a share may take that fraction of what the other shares leave.
        let share = |name| budget(name).share_of(&total, 2);
        // These messages are copied on their way to disk or a socket, so they get smaller shares.
        let copied = |name| budget(name).share_of(&total, 8);
        let pool = Arc::new(Budget::new("pool", usize::MAX, clients.clone()));
        let memory = Memory {
            setting,
            limit_bytes: 0.into(),
            // Requests are copied too, but `resize` also throttles them by the free memory.
            requests: budget("requests").share_of(&total, 6).with_reserve_for_small().into(),
            backlog: share("backlog").with_reserve_for_small().into(),
            renewals: share("renewals").into(),
            watch_requests: share("watch_requests").into(),
            peers: copied("peers").into(),
            read_responses: share("read_responses").within(&pool).into(),
            write_responses: share("write_responses").within(&pool).into(),
            listings: share("listings").within(&pool).into(),
            v2_watchers: share("v2_watchers").into(),
            v3_watchers: copied("v3_watchers").within(&pool).into(),
            small_pages: Budget::new("pages", usize::MAX, clients.clone()).within(&pool).into(),
            spool: Spool::new(),
            total,
            pool,
            sure_bytes: 0.into(),
            largest_bytes: usize::MAX.into(),
        };
        memory.total.shares.get_or_init(|| memory.shares().map(Arc::downgrade).into());
        memory.shares().iter().for_each(|share| share.fit_to_total());
        memory
    }

    fn shares(&self) -> [&Arc<Budget>; 10] {
        [
            &self.requests,
            &self.backlog,
            &self.renewals,
            &self.watch_requests,
            &self.peers,
            &self.read_responses,
            &self.write_responses,
            &self.listings,
            &self.v2_watchers,
            &self.v3_watchers,
        ]
    }

    /// The bytes currently reserved in the shares and in the pool.
    pub(crate) fn traffic(&self) -> Traffic {
        let Memory { requests, backlog, renewals, watch_requests, peers, v2_watchers, .. } = self;
        let queued = [requests, backlog, renewals, watch_requests, peers, v2_watchers];
        Traffic {
            queued_bytes: queued.iter().map(|share| share.used_bytes() as u64).sum(),
            pooled_bytes: self.pool.used_bytes() as u64,
            connection_bytes: 0,
        }
    }

    /// The configured size of the budget, or else the default for the current memory limit.
    pub fn total_bytes(&self) -> u64 {
        let limit_bytes = Some(self.limit_bytes.load(Relaxed)).filter(|bytes| *bytes > 0);
        self.setting.map_or_else(|| default_bytes(limit_bytes), MemoryBudget::bytes)
    }

    /// Resizes the total budget, the pool and the limit on large requests to fit the free memory.
    pub(crate) fn resize(&self, memory: &health::capacity::Memory) {
        self.limit_bytes.store(memory.measurement.limit_bytes, Relaxed);
        self.total.bytes.store(to_usize(self.total_bytes().min(memory.transit_bytes())), Relaxed);
        self.shares().iter().for_each(|share| share.fit_to_total());
        let pool_bytes = to_usize(memory.pool_bytes());
        self.pool.resize(pool_bytes, large_part(pool_bytes));
        // Pages get at most half of the pool, because reads need it too. After a burst, the
        // allocator also keeps the memory of freed pages, so a member with little memory gives them
        // less: 24 MiB below half, but at least an eighth.
        let page_bytes = (pool_bytes / 8).max((pool_bytes / 2).saturating_sub(24 << 20));
        self.small_pages.resize(page_bytes, page_bytes);
        self.requests.throttle(to_usize(memory.request_bytes()));
        self.largest_bytes.store(large_part(to_usize(memory.idle_pool_bytes())), Relaxed);
        self.sure_bytes.store(memory.sure_response_bytes() as usize, Relaxed);
    }

    pub(crate) fn largest_bytes(&self) -> usize {
        self.largest_bytes.load(Relaxed)
    }

    /// Logs the memory limit and the size of the budget, and warns if a measurement is missing.
    pub fn announce(&self, node: &str, measured: Measurement) {
        let [limit, total] = [measured.limit_bytes, self.total_bytes()].map(|bytes| bytes >> 20);
        let source = if self.setting.is_some() { "configured" } else { "default" };
        log::info!(
            "{node}: memory limit: {limit} MiB; memory budget for data in transit: {total} MiB ({source})"
        );
        if measured.used_bytes == 0 {
            log::warn!(
                "{node}: cannot read /proc/self/status, so it only estimates its memory and sees no \
                 cgroup's limit; mount /proc, or set GRYADKA_MEMORY_LIMIT_BYTES"
            );
        }
    }

    /// The total and the state of each share, for the metrics.
    pub fn describe(&self) -> MemoryBudgets {
        let shares = self.shares().into_iter().chain([&self.pool]);
        let shares = shares.map(|share| (share.name().to_owned(), share.describe()));
        MemoryBudgets { total_bytes: self.total_bytes(), shares: shares.collect() }
    }

    /// Resizes the reservation `memory` to `bytes`, the size of a response that is already built.
    /// While it waits for that memory, the response is charged to `backlog`.
    pub async fn fit(
        &self,
        mut memory: Reservation,
        bytes: usize,
        deadline: Instant,
    ) -> Result<Reservation, RequestError> {
        if memory.try_resize(if bytes > SMALL_BYTES { bytes } else { 0 }) {
            return Ok(memory);
        }
        let _waiting = self.backlog.try_reserve(bytes).ok_or_else(|| self.backlog.reject())?;
        memory.replace(bytes, deadline).await
    }
}

/// The part of a pool of this size that large reservations may take. A sixteenth of the pool stays
/// for smaller ones, but at least `LARGE_BYTES`, so that any of them fits. In a tiny pool, only a
/// third stays.
fn large_part(pool_bytes: usize) -> usize {
    pool_bytes - (pool_bytes / 16).max(LARGE_BYTES.min(pool_bytes / 3))
}

fn to_usize(bytes: u64) -> usize {
    bytes.try_into().unwrap_or(usize::MAX)
}

/// The default budget: half of the available memory, within bounds. It is only a cap: `resize`
/// lowers it when stored data leaves less memory free.
fn default_bytes(available_bytes: Option<u64>) -> u64 {
    let half = available_bytes.unwrap_or(u64::MAX) / 2;
    half.clamp(MemoryBudget::MIN.bytes(), MAX_DEFAULT_BYTES) >> 20 << 20
}

/// A response, with the memory that was reserved before it was built.
pub struct Reserved<T> {
    pub value: T,
    pub memory: Reservation,
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    fn flood(share: &Arc<Budget>) -> Vec<Reservation> {
        std::iter::from_fn(|| share.try_reserve(MIB)).collect()
    }

    #[test]
    fn each_kind_takes_half_of_what_the_others_leave_and_none_is_kept_out() {
        let memory = Memory::new(Some(MemoryBudget::MIN), &Arc::default());
        let kinds = [&memory.read_responses, &memory.listings, &memory.watch_requests];
        let held = kinds.map(flood);
        assert_eq!(held.each_ref().map(Vec::len), [32, 16, 8]);
        for share in [&memory.requests, &memory.peers, &memory.renewals] {
            assert!(share.try_reserve(MIB).is_some(), "{}", share.name());
        }
        drop(held);
        assert_eq!(flood(&memory.watch_requests).len(), 32);
    }

    #[test]
    fn the_budget_shrinks_to_what_the_data_leaves() {
        let memory = Memory::new(Some(MemoryBudget::MIN), &Arc::default());
        let mut account = health::capacity::Memory::default();
        account.measurement.limit_bytes = 100 << 20;
        for (data_mib, expected) in [(10, 32), (73, 10), (99, 3)] {
            account.data_memory.key_bytes = data_mib << 20;
            memory.resize(&account);
            assert_eq!(flood(&memory.renewals).len(), expected, "{data_mib} MiB");
        }
    }

    #[test]
    fn the_default_follows_half_of_the_limit_within_bounds() {
        let [default, configured] =
            [None, Some(MemoryBudget::MIN)].map(|setting| Memory::new(setting, &Arc::default()));
        let mut account = health::capacity::Memory::default();
        for (limit_mib, expected_mib) in [(0, 1024), (100, 64), (65_536, 1024), (1001, 500)] {
            account.measurement.limit_bytes = limit_mib << 20;
            let totals_mib = [&default, &configured].map(|memory| {
                memory.resize(&account);
                memory.total_bytes() >> 20
            });
            assert_eq!(totals_mib, [expected_mib, 64]);
        }
    }
}
