//! The memory that requests, responses and events in transit may hold.
//!
//! Work reserves its bytes before it allocates them, and waits for its client's turn if they are
//! not free.
//!
//! All responses, listings and pages of history take from one *pool*, which is what the stored data
//! leaves of the memory. The account of room sets its size. Requests only make the pool smaller, and
//! never wait for it, because they wait for their responses.
//!
//! One total per node is also divided into fixed *shares*, so that no kind of load can take another's
//! memory. Nothing waits for a share while holding part of it or of the pool, and work that needs
//! several takes them in the order requests, responses, listings, pool. So waiting cannot deadlock.

mod budget;
pub(crate) mod calls;
pub(crate) mod machine;
pub(crate) mod meter;
mod outgoing;
mod queue;
pub(crate) mod read_steps;
mod spool;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use config::MemoryBudget;
use kv::Refusal;
use room::{Stage, Traffic};
use serde_json::{Map, Value, json};
use tokio::time::Instant;

pub use self::budget::{Budget, Reservation};
pub use self::calls::Calls;
pub use self::machine::DECLARED_LIMIT_BYTES;
pub use self::outgoing::Outgoing;
pub use self::queue::Queue;
pub use self::read_steps::Encoding;
pub use self::spool::Spool;
use crate::limits::clients::Registry;

/// Messages up to this size need no reservation, so that large ones cannot keep them out. The
/// limits on connections and on [`Calls`] bound them.
pub const SMALL_BYTES: usize = 16 << 10;
/// How long a v3 response may wait for memory. A client's own deadline ends the wait earlier.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
const MAX_DEFAULT_BYTES: u64 = 1 << 30;
/// Large reservations leave this much of the pool to small ones, or a sixteenth if that is more.
const KEPT_FOR_SMALL_BYTES: usize = 2 << 20;

/// The shares of a node.
pub struct Memory {
    pub total_bytes: u64,
    /// The least size of a backlog that grows into free memory. A configured total does not let it.
    least_backlog_bytes: Option<u64>,
    /// All responses, listings and pages of history, until they have been sent.
    pub pool: Arc<Budget>,
    /// What one reservation can get of the pool while nothing else is in transit.
    largest_bytes: AtomicUsize,
    /// See [`room::Memory::sure_response_bytes`].
    sure_bytes: AtomicUsize,
    /// Small pages of history. They get a quarter of the pool, because their watchers may stall,
    /// and because a burst of them can take twice what it has reserved.
    pub(crate) small_pages: Arc<Budget>,
    /// Large client requests, from their first bytes until they have been executed.
    pub requests: Arc<Budget>,
    /// Bytes that already exist and wait for another share, or for their stream's handler.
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
    /// Large pages of history for lagging v3 watchers.
    pub v3_watchers: Arc<Budget>,
    /// Takes the responses of slow readers out of their shares.
    pub spool: Spool,
}

impl Memory {
    pub(crate) fn new(setting: Option<MemoryBudget>, clients: &Arc<Registry>) -> Memory {
        let total_bytes = total_for(setting);
        let share = |name, thirty_seconds: u64| {
            let bytes = (total_bytes / 32 * thirty_seconds).try_into().unwrap_or(usize::MAX);
            Budget::new(name, bytes, clients.clone())
        };
        let pool = Arc::new(Budget::new("pool", usize::MAX, clients.clone()));
        let backlog = share("backlog", 2).with_room_for_small();
        Memory {
            total_bytes,
            least_backlog_bytes: setting.is_none().then_some(backlog.limit_bytes() as u64),
            requests: share("requests", 5).with_room_for_small().into(),
            backlog: backlog.into(),
            renewals: share("renewals", 1).into(),
            watch_requests: share("watch_requests", 1).into(),
            peers: share("peers", 4).into(),
            read_responses: share("read_responses", 7).within(&pool).into(),
            write_responses: share("write_responses", 2).within(&pool).into(),
            listings: share("listings", 4).within(&pool).into(),
            v2_watchers: share("v2_watchers", 4).into(),
            v3_watchers: share("v3_watchers", 2).within(&pool).into(),
            spool: Spool::new(),
            small_pages: Budget::new("pages", usize::MAX, clients.clone()).within(&pool).into(),
            pool,
            sure_bytes: 0.into(),
            largest_bytes: usize::MAX.into(),
        }
    }

    fn shares(&self) -> [&Budget; 10] {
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

    /// What is reserved now.
    pub(crate) fn traffic(&self) -> Traffic {
        let Memory { requests, backlog, renewals, watch_requests, peers, v2_watchers, .. } = self;
        let queued = [requests, backlog, renewals, watch_requests, peers, v2_watchers];
        Traffic {
            queued_bytes: queued.iter().map(|share| share.used_bytes() as u64).sum(),
            pooled_bytes: self.pool.used_bytes() as u64,
            connection_bytes: 0,
        }
    }

    /// Gives the pool and the large requests the room that the account leaves for them.
    pub(crate) fn resize_pool(&self, memory: &room::Memory) {
        let [bytes, idle_bytes] = [memory.pool_bytes(), memory.idle_pool_bytes()]
            .map(|bytes| usize::try_from(bytes).unwrap_or(usize::MAX));
        self.pool.resize(bytes, large_part(bytes));
        self.small_pages.resize(bytes / 4, bytes / 4);
        self.requests.throttle(usize::try_from(memory.request_bytes()).unwrap_or(usize::MAX));
        if let Some(least_bytes) = self.least_backlog_bytes {
            let allowed_bytes = memory.allowed_bytes(self.backlog.used_bytes() as u64, Stage::Low);
            let bytes = allowed_bytes.clamp(least_bytes, self.total_bytes) as usize;
            self.backlog.resize(bytes, bytes / 4 * 3);
        }
        self.largest_bytes.store(large_part(idle_bytes), Relaxed);
        self.sure_bytes.store(memory.sure_response_bytes() as usize, Relaxed);
    }

    /// What one reservation can get of the pool while nothing else is in transit.
    pub(crate) fn largest_bytes(&self) -> usize {
        self.largest_bytes.load(Relaxed)
    }

    /// Logs the total, and warns if the machine has less.
    pub fn announce(&self, node: &str, setting: Option<MemoryBudget>) {
        let total = self.total_bytes;
        let source = match setting {
            _ if total != total_for(setting) => "set earlier in this process",
            Some(_) => "configured",
            None => "default",
        };
        log::info!("{node}: memory budget for data in transit: {} MiB ({source})", total >> 20);
        if let Some(available) = machine::limit_bytes(Path::new("/")).filter(|it| total >= *it) {
            log::warn!(
                "{node}: this process may use only {} MiB, so overload can exhaust its memory; \
                 lower the memory budget or raise the limit",
                available >> 20
            );
        }
    }

    /// The total and the state of each share, for the metrics.
    pub fn describe(&self) -> Value {
        let shares = self.shares().into_iter().chain([&*self.pool]);
        let shares = shares.map(|share| (share.name().to_owned(), share.describe()));
        json!({ "totalBytes": self.total_bytes, "shares": Map::from_iter(shares) })
    }

    /// Adjusts a reservation to a response that has been built. If that means waiting, the response
    /// counts against the backlog meanwhile.
    pub async fn fit(
        &self,
        mut memory: Reservation,
        bytes: usize,
        deadline: Instant,
    ) -> Result<Reservation, Refusal> {
        if memory.try_resize(if bytes > SMALL_BYTES { bytes } else { 0 }) {
            return Ok(memory);
        }
        let _waiting = self.backlog.try_reserve(bytes).ok_or_else(|| self.backlog.reject())?;
        memory.replace(bytes, deadline).await
    }
}

/// The part of a pool of this size that large reservations may take.
fn large_part(pool_bytes: usize) -> usize {
    pool_bytes - (pool_bytes / 16).max(KEPT_FOR_SMALL_BYTES.min(pool_bytes / 3))
}

fn total_for(setting: Option<MemoryBudget>) -> u64 {
    setting.map_or_else(|| default_bytes(machine::limit_bytes(Path::new("/"))), MemoryBudget::bytes)
}

/// A quarter of the available memory, because the stored keys and the caches need the rest.
fn default_bytes(available_bytes: Option<u64>) -> u64 {
    let quarter = available_bytes.unwrap_or(u64::MAX) / 4;
    quarter.clamp(MemoryBudget::MIN.bytes(), MAX_DEFAULT_BYTES) >> 20 << 20
}

/// A response, with the memory that was reserved before it was built.
pub struct Reserved<T> {
    pub value: T,
    pub memory: Reservation,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shares_add_up_to_the_total() {
        let memory = Memory::new(Some(MemoryBudget::MIN), &Arc::default());
        assert_eq!(memory.shares().map(Budget::limit_bytes).iter().sum::<usize>(), 64 << 20);
    }

    #[test]
    fn the_default_is_a_quarter_of_the_memory_within_bounds() {
        for (available_mib, expected_mib) in
            [(None, 1024), (Some(65_536), 1024), (Some(1001), 250), (Some(100), 64)]
        {
            assert_eq!(default_bytes(available_mib.map(|mib| mib << 20)), expected_mib << 20);
        }
    }
}
