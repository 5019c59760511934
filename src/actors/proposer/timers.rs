//! An actor's timer queue.

use std::collections::BTreeMap;
use std::time::Duration;

/// Pending timers. Times are relative to an origin that the actor chooses.
pub struct Timers<T> {
    /// Ordered by due time, then by insertion order.
    timers: BTreeMap<(Duration, u64), T>,
    serial: u64,
}

impl<T> Default for Timers<T> {
    fn default() -> Self {
        Timers { timers: BTreeMap::new(), serial: 0 }
    }
}

impl<T> Timers<T> {
    /// Sets a timer.
    pub fn set(&mut self, at: Duration, what: T) {
        self.serial += 1;
        self.timers.insert((at, self.serial), what);
    }

    /// When the earliest timer is due.
    pub fn first(&self) -> Option<Duration> {
        self.timers.first_key_value().map(|((at, _), _)| *at)
    }

    /// Drops timers from the front of the queue while `is_spent` holds.
    pub fn drop_while(&mut self, is_spent: impl Fn(&T) -> bool) {
        while let Some(first) = self.timers.first_entry().filter(|first| is_spent(first.get())) {
            first.remove();
        }
    }

    /// Removes and returns the earliest timer, if it is due at `now`.
    pub fn take_due(&mut self, now: Duration) -> Option<T> {
        self.timers.first_entry().filter(|first| first.key().0 <= now).map(|first| first.remove())
    }
}
