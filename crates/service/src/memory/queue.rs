//! Bounds how long requests wait for a resource, and counts them.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};

use kv::RequestError;
use tokio::time::{Instant, timeout_at};

use crate::clients;
use crate::clients::Rejected;

/// Counts the requests that wait for a resource. A separate `Limit` orders and bounds them.
pub struct Queue {
    /// The resource's name in log messages.
    resource: String,
    waiting: AtomicUsize,
    rejected: AtomicU64,
}

impl Queue {
    pub fn new(resource: String) -> Queue {
        Queue { resource, waiting: AtomicUsize::new(0), rejected: AtomicU64::new(0) }
    }

    /// Awaits `turn`, which acquires the resource. Fails on a rejection, or at the deadline.
    pub async fn wait<T>(
        &self,
        deadline: Instant,
        turn: impl Future<Output = Result<T, Rejected>>,
    ) -> Result<T, RequestError> {
        let _place = self.enter();
        timeout_at(deadline, turn).await.unwrap_or(Err(Rejected)).map_err(|_| self.reject())
    }

    /// Counts a waiter until the result is dropped.
    pub(super) fn enter(&self) -> impl Drop {
        self.waiting.fetch_add(1, Relaxed);
        QueueSlot(self)
    }

    /// Counts and logs a rejection for lack of the resource, and returns the request's error.
    pub(crate) fn reject(&self) -> RequestError {
        self.rejected.fetch_add(1, Relaxed);
        clients::note_rejection(&self.resource);
        RequestError::Overloaded
    }

    pub(crate) fn waiting(&self) -> usize {
        self.waiting.load(Relaxed)
    }

    pub fn rejected(&self) -> u64 {
        self.rejected.load(Relaxed)
    }
}

struct QueueSlot<'a>(&'a Queue);

impl Drop for QueueSlot<'_> {
    fn drop(&mut self) {
        self.0.waiting.fetch_sub(1, Relaxed);
    }
}
