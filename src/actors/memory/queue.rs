//! Bounds how many requests wait for a resource, and for how long.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};

use tokio::time::{Instant, timeout_at};

use crate::kv::Refusal;

/// Counts the waiters of a resource. The resource itself keeps their order.
#[derive(Default)]
pub struct Queue {
    waiting: AtomicUsize,
    rejected: AtomicU64,
}

impl Queue {
    /// More than the calls of one gRPC connection, so that one client's burst fits.
    pub const MAX_WAITING: usize = 16_384;

    /// Waits for `turn`. Fails if the queue is full or the deadline passes.
    pub async fn wait<T>(
        &self,
        deadline: Instant,
        turn: impl Future<Output = T>,
    ) -> Result<T, Refusal> {
        let is_full = self.waiting.fetch_add(1, Relaxed) >= Self::MAX_WAITING;
        let _place = Place(self);
        if is_full {
            return Err(self.reject());
        }
        timeout_at(deadline, turn).await.map_err(|_| self.reject())
    }

    /// Counts a request that is rejected for lack of the resource.
    pub fn reject(&self) -> Refusal {
        self.rejected.fetch_add(1, Relaxed);
        Refusal::Overloaded
    }

    pub fn waiting(&self) -> usize {
        self.waiting.load(Relaxed)
    }

    pub fn rejected(&self) -> u64 {
        self.rejected.load(Relaxed)
    }
}

struct Place<'a>(&'a Queue);

impl Drop for Place<'_> {
    fn drop(&mut self) {
        self.0.waiting.fetch_sub(1, Relaxed);
    }
}
