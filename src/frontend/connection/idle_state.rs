//! The part of a connection's state that other threads use to close it while it is idle.
//!
//! Beginning a request and being evicted ("dismissed") change the same atomic, so only one of them
//! succeeds, and an admitted request is never interrupted.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{LazyLock, Mutex, MutexGuard};
use std::task::Waker;

use tokio::time::Instant;

const BUSY: u64 = u64::MAX - 1;
const DISMISSED: u64 = u64::MAX;

static EPOCH: LazyLock<Instant> = LazyLock::new(Instant::now);

pub(super) struct IdleState {
    /// [`BUSY`], [`DISMISSED`], or while idle its deadline, in nanoseconds after [`EPOCH`].
    state: AtomicU64,
    /// How many times the connection has become idle, including once before its first request.
    pauses: AtomicU64,
    /// The task to wake. The lock orders an eviction before the woken task's next read of `state`.
    task: Mutex<Option<Waker>>,
}

impl IdleState {
    /// Creates the state of a new connection, which starts as busy.
    pub fn new() -> IdleState {
        IdleState { state: AtomicU64::new(BUSY), pauses: AtomicU64::new(0), task: Mutex::new(None) }
    }

    /// Marks the connection as idle until a timeout, or as busy for `None`, unless it was evicted.
    /// Only the connection's own thread may call this.
    pub fn set(&self, idle_until: Option<Instant>) {
        let new = idle_until.map_or(BUSY, |until| (until - *EPOCH).as_nanos() as u64);
        match self.state.load(Relaxed) {
            DISMISSED => {}
            // A plain store is enough: other threads change the state only while it is idle.
            BUSY => {
                self.pauses.store(self.pauses.load(Relaxed) + u64::from(new != BUSY), Relaxed);
                self.state.store(new, Relaxed);
            }
            idle => drop(self.state.compare_exchange(idle, new, Relaxed, Relaxed)),
        }
    }

    /// The eviction order, or `None` unless idle. A lower rank means a longer idle time.
    pub fn rank(&self) -> Option<u64> {
        Some(self.state.load(Relaxed)).filter(|state| *state < BUSY)
    }

    /// Whether the connection is idle and times out before `moment`.
    pub fn times_out_before(&self, moment: Instant) -> bool {
        self.rank().is_some_and(|rank| u128::from(rank) < (moment - *EPOCH).as_nanos())
    }

    /// How many requests the connection has served. Overlapping requests count as one.
    pub fn uses(&self) -> u64 {
        self.pauses.load(Relaxed).saturating_sub(1)
    }

    /// Evicts the connection. Returns false if it has been used since it had this rank.
    pub fn dismiss(&self, rank: u64) -> bool {
        let is_dismissed = self.state.compare_exchange(rank, DISMISSED, Relaxed, Relaxed).is_ok();
        if is_dismissed && let Some(task) = self.task().take() {
            task.wake();
        }
        is_dismissed
    }

    pub fn is_dismissed(&self) -> bool {
        self.state.load(Relaxed) == DISMISSED
    }

    /// Sets the task that an eviction wakes. Check [`Self::is_dismissed`] afterwards.
    pub fn register(&self, waker: &Waker) {
        *self.task() = Some(waker.clone());
    }

    fn task(&self) -> MutexGuard<'_, Option<Waker>> {
        self.task.lock().expect("a panic exits the process")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn either_the_request_or_the_dismissal_wins() {
        let connection = IdleState::new();
        connection.set(Some(Instant::now()));
        let rank = connection.rank().unwrap();
        connection.set(None);
        assert!(!connection.dismiss(rank) && !connection.is_dismissed());
        connection.set(Some(Instant::now()));
        assert!(connection.dismiss(connection.rank().unwrap()));
        connection.set(None);
        connection.set(Some(Instant::now()));
        assert!(connection.is_dismissed() && connection.rank().is_none());
    }
}
