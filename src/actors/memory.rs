//! The memory that requests, responses and events in transit may hold.
//!
//! One total per process is divided into fixed shares, so that no kind of load can take another's
//! memory. Work reserves its bytes in one step before it allocates them, and waits in order of
//! arrival if its share is used up. Nothing waits for a share while holding part of it, and
//! shares are taken in the order requests, responses, so waiting cannot deadlock.
#![allow(dead_code, reason = "the other transports move to these budgets next")]

mod budget;
mod queue;

use std::sync::LazyLock;

pub use self::budget::{Budget, Reservation};

/// Messages up to this size need no reservation, so that large ones cannot keep them out. The
/// limits on connections and calls bound them.
pub const SMALL_BYTES: usize = 16 << 10;

/// Large client requests, from their first bytes until they have been executed.
pub static REQUESTS: LazyLock<Budget> = LazyLock::new(|| share("requests", 6));
/// Bytes that already exist and wait for another share, or for their stream's handler.
pub static BACKLOG: LazyLock<Budget> = LazyLock::new(|| share("backlog", 3));
/// Lease renewals that have arrived but not been processed.
pub static RENEWALS: LazyLock<Budget> = LazyLock::new(|| share("renewals", 1));

fn share(name: &'static str, thirty_seconds: usize) -> Budget {
    Budget::new(name, (1 << 30) / 32 * thirty_seconds)
}
