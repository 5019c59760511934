//! Decides how many requests a *consensus loop*, the event loop that runs Raft or CASPaxos, waits
//! for before it takes the next batch from the connection threads. Its `Inbox` asks `BatchPacer`
//! after each batch.
//!
//! A loop that serves no connections is mostly idle, so it would start a round for every few
//! requests, and each round costs wake-ups, messages and a sync on every node. Instead it waits
//! for three quarters of the requests that were recently in flight. With half, clients settle into
//! alternating groups and little is gained. With more, one busy thread of four would stall all.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// A batch waits at most this long after the previous one, plus the timer's resolution of 1 ms.
pub(super) const MAX_WAIT: Duration = Duration::from_millis(2);
/// With fewer requests in flight, the loop takes each batch without waiting for it to fill.
const MIN_IN_FLIGHT: usize = 16;
/// A batch of this size makes the cost of its round negligible.
const MAX_SIZE: usize = 64;
/// With each batch, the remembered peak of requests in flight falls by `peak / DECAY_DIVISOR`.
const DECAY_DIVISOR: usize = 16;

/// The lower 32 bits count the requests that await a reply. The upper bits count the calls of
/// `restart`, so that a request from before a restart is not subtracted from the new count.
#[derive(Clone, Default)]
pub(super) struct InFlight(Arc<AtomicU64>);

impl InFlight {
    pub fn enter(&self) -> Counted {
        Counted { period: self.0.fetch_add(1, Relaxed) >> 32, in_flight: self.clone() }
    }

    fn count(&self) -> usize {
        self.0.load(Relaxed) as u32 as usize
    }

    fn restart(&self) {
        self.0.store((self.0.load(Relaxed) >> 32).wrapping_add(1) << 32, Relaxed);
    }
}

/// Counts one request as in flight, until it is dropped.
pub(super) struct Counted {
    in_flight: InFlight,
    period: u64,
}

impl Drop for Counted {
    fn drop(&mut self) {
        let leave = |value: u64| (value >> 32 == self.period).then(|| value - 1);
        // The update fails if the count was restarted after this request entered.
        let _ = self.in_flight.0.try_update(Relaxed, Relaxed, leave);
    }
}

pub(super) struct BatchPacer {
    in_flight: InFlight,
    peak: usize,
}

impl BatchPacer {
    pub fn new(in_flight: InFlight) -> BatchPacer {
        BatchPacer { in_flight, peak: 0 }
    }

    /// Records that a batch is taken, and returns how many requests the next batch waits for.
    pub(crate) fn next_size(&mut self) -> usize {
        self.peak = self.in_flight.count().max(self.peak - self.peak.div_ceil(DECAY_DIVISOR));
        if self.peak < MIN_IN_FLIGHT { 1 } else { MAX_SIZE.min(self.peak * 3 / 4) }
    }

    /// Resets the pace after a batch did not fill in time. The requests in flight are slow or their
    /// clients have left, so they must not delay another batch.
    pub(crate) fn forget(&mut self) {
        self.peak = 0;
        self.in_flight.restart();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn enter(pace: &BatchPacer, requests: usize) -> Vec<Counted> {
        (0..requests).map(|_| pace.in_flight.enter()).collect()
    }

    #[test]
    fn batches_follow_the_load() {
        let mut pace = BatchPacer::new(InFlight::default());
        for (requests, size) in [(1, 1), (MIN_IN_FLIGHT - 1, 1), (1000, MAX_SIZE)] {
            let _requests = enter(&pace, requests);
            assert_eq!(pace.next_size(), size);
        }
        let _requests = enter(&pace, 40);
        let sizes = Vec::from_iter((0..100).map(|_| pace.next_size()));
        assert_eq!((sizes[0], sizes[99]), (MAX_SIZE, 30));
    }

    #[test]
    fn slow_requests_delay_only_one_batch() {
        let mut pace = BatchPacer::new(InFlight::default());
        let slow = enter(&pace, 100);
        assert!(pace.next_size() > 1);
        pace.forget();
        assert_eq!(pace.next_size(), 1);
        let _later = enter(&pace, 40);
        drop(slow);
        assert_eq!(pace.next_size(), 30);
    }
}
