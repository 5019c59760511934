//! Timers of an actor, in the order of their times.

use std::collections::BTreeMap;
use std::time::Duration;

/// Timers that are set; times count from an origin of the actor's choice.
pub struct Timers<T> {
    /// By time, then by age.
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

    /// When the first one is due.
    pub fn first(&self) -> Option<Duration> {
        self.timers.first_key_value().map(|((at, _), _)| *at)
    }

    /// Drops the first ones for as long as nobody waits for them.
    pub fn drop_while(&mut self, is_spent: impl Fn(&T) -> bool) {
        while let Some(first) = self.timers.first_entry().filter(|first| is_spent(first.get())) {
            first.remove();
        }
    }

    /// Takes out the first one that is due at `now`.
    pub fn take_due(&mut self, now: Duration) -> Option<T> {
        self.timers.first_entry().filter(|first| first.key().0 <= now).map(|first| first.remove())
    }
}
