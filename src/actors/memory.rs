//! The memory that requests, responses and events in transit may hold.
//!
//! One total per process is divided into fixed shares, so that no kind of load can take another's
//! memory. Work reserves its bytes in one step before it allocates them, and waits for its
//! client's turn if its share is used up. Nothing waits for a share while holding part of it, and work
//! that needs several takes them in the order requests, responses, listings. So waiting cannot
//! deadlock.

mod budget;
mod machine;
mod queue;

use std::path::Path;
use std::sync::{LazyLock, OnceLock};
use std::time::Duration;

use serde_json::{Map, Value, json};
use tokio::time::Instant;

pub use self::budget::{Budget, Reservation};
pub use self::queue::Queue;
use crate::config::MemoryBudget;
use crate::kv::Refusal;

/// Messages up to this size need no reservation, so that large ones cannot keep them out. The
/// limits on connections and calls bound them.
pub const SMALL_BYTES: usize = 16 << 10;
/// How long a v3 response may wait for memory. A client's own deadline ends the wait earlier.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
const MAX_DEFAULT_BYTES: u64 = 1 << 30;

static TOTAL_BYTES: OnceLock<u64> = OnceLock::new();

/// Large client requests, from their first bytes until they have been executed.
pub static REQUESTS: LazyLock<Budget> =
    LazyLock::new(|| share("requests", 5).with_room_for_small());
/// Bytes that already exist and wait for another share, or for their stream's handler.
pub static BACKLOG: LazyLock<Budget> = LazyLock::new(|| share("backlog", 2).with_room_for_small());
/// Lease renewals that have arrived but not been processed.
pub static RENEWALS: LazyLock<Budget> = LazyLock::new(|| share("renewals", 1));
/// Requests of v3 watch streams that have arrived but not been processed.
pub static WATCH_REQUESTS: LazyLock<Budget> = LazyLock::new(|| share("watch_requests", 1));
/// Large batches from other nodes, until they have been served.
pub static PEERS: LazyLock<Budget> = LazyLock::new(|| share("peers", 4));
/// Large responses to reads, until they have been sent.
pub static READ_RESPONSES: LazyLock<Budget> = LazyLock::new(|| share("read_responses", 7));
/// Large responses to writes, until they have been sent.
pub static WRITE_RESPONSES: LazyLock<Budget> = LazyLock::new(|| share("write_responses", 2));
/// Directory listings that are being built.
pub static LISTINGS: LazyLock<Budget> = LazyLock::new(|| share("listings", 4));
/// Events queued for v2 watchers.
pub static V2_WATCHERS: LazyLock<Budget> = LazyLock::new(|| share("v2_watchers", 4));
/// Large pages of history for lagging v3 watchers.
pub static V3_WATCHERS: LazyLock<Budget> = LazyLock::new(|| share("v3_watchers", 2));

static SHARES: [&LazyLock<Budget>; 10] = [
    &REQUESTS,
    &BACKLOG,
    &RENEWALS,
    &WATCH_REQUESTS,
    &PEERS,
    &READ_RESPONSES,
    &WRITE_RESPONSES,
    &LISTINGS,
    &V2_WATCHERS,
    &V3_WATCHERS,
];

fn share(name: &'static str, thirty_seconds: u64) -> Budget {
    Budget::new(name, (total_bytes() / 32 * thirty_seconds).try_into().unwrap_or(usize::MAX))
}

pub fn total_bytes() -> u64 {
    *TOTAL_BYTES.get_or_init(|| default_bytes(machine::limit_bytes(Path::new("/"))))
}

/// A quarter of the available memory, because the stored keys and the caches need the rest.
fn default_bytes(available_bytes: Option<u64>) -> u64 {
    let quarter = available_bytes.unwrap_or(u64::MAX) / 4;
    quarter.clamp(MemoryBudget::MIN.bytes(), MAX_DEFAULT_BYTES) >> 20 << 20
}

/// Sets the total and logs it. Call it before a node starts.
pub fn configure(node: &str, setting: Option<MemoryBudget>) {
    let available_bytes = machine::limit_bytes(Path::new("/"));
    let wanted = setting.map_or_else(|| default_bytes(available_bytes), MemoryBudget::bytes);
    let total = *TOTAL_BYTES.get_or_init(|| wanted);
    let source = match setting {
        _ if total != wanted => "set earlier in this process",
        Some(_) => "configured",
        None => "default",
    };
    log::info!("{node}: memory budget for data in transit: {} MiB ({source})", total >> 20);
    if let Some(available) = available_bytes.filter(|bytes| total >= *bytes) {
        log::warn!(
            "{node}: this process may use only {} MiB, so overload can exhaust its memory; lower \
             the memory budget or raise the limit",
            available >> 20
        );
    }
}

/// The total and the state of each share, for the metrics.
pub fn describe() -> Value {
    let shares = SHARES.iter().map(|share| (share.name().to_owned(), share.describe()));
    json!({ "totalBytes": total_bytes(), "shares": Map::from_iter(shares) })
}

/// A response, with the memory that was reserved before it was built.
pub struct Reserved<T> {
    pub value: T,
    pub memory: Reservation,
}

/// Adjusts a reservation to a response that has been built. If that means waiting, the response
/// counts against [`BACKLOG`] meanwhile.
pub async fn fit(
    mut memory: Reservation,
    bytes: usize,
    deadline: Instant,
) -> Result<Reservation, Refusal> {
    if memory.try_resize(if bytes > SMALL_BYTES { bytes } else { 0 }) {
        return Ok(memory);
    }
    let _waiting = BACKLOG.try_reserve(bytes).ok_or_else(|| BACKLOG.reject())?;
    memory.shrink_to(0);
    memory.budget().reserve(bytes, deadline).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shares_add_up_to_the_total() {
        let sum: usize = SHARES.iter().map(|share| share.limit_bytes()).sum();
        assert_eq!(sum as u64, total_bytes());
    }

    #[test]
    fn the_smallest_total_holds_the_largest_requests() {
        let (client, peer) = (3 * crate::kv::MAX_VALUE_BYTES, crate::rpc::MAX_REQUEST_BYTES);
        for (share, bytes) in [(&REQUESTS, client), (&PEERS, peer)] {
            let smallest = share.limit_bytes() as u64 * MemoryBudget::MIN.bytes() / total_bytes();
            assert!(smallest / 4 * 3 > bytes as u64 + (128 << 10), "{}", share.name());
        }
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
