//! An adaptive limit on the bytes of values in flight.
//!
//! A node's throughput depends on the disks, the network and the machine's other load. A write
//! that times out is the worst case for a client, because its outcome is unknown. So the limit
//! starts low and adapts like TCP's congestion window (RFC 5681): it doubles in each round that
//! completes in time, is halved when a value is late, and from then on grows by a quarter per
//! round. It grows to at most twice the load that was tried, because success under a light load
//! says nothing about a heavy one (RFC 7661). A value that does not fit waits for its turn. Small
//! and large values wait in separate queues, and each queue can always advance.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

use crate::clients::{Limit, Rejected};
use crate::memory::{Calls, SMALL_BYTES};

/// The limit on the bytes of values in flight. Clones share it.
#[derive(Clone, Default)]
pub struct AdmissionLimit(Arc<Shared>);

struct Shared {
    state: Mutex<State>,
    /// The queues for small and for large values. Clients take turns at the head of a queue.
    lines: [Limit; 2],
    /// The number of values that wait in each queue.
    waiting: [AtomicUsize; 2],
    released: Notify,
}

impl Default for Shared {
    fn default() -> Self {
        let (state, waiting, released) = Default::default();
        Shared { state, lines: [1, 1].map(Limit::new), waiting, released }
    }
}

struct Waiting<'a>(&'a AtomicUsize);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Permission for a value to be in flight, until the permit is dropped.
pub struct BytesPermit {
    limit: AdmissionLimit,
    bytes: usize,
    since: Instant,
}

struct State {
    limit_bytes: usize,
    in_flight_bytes: usize,
    /// The bytes in flight that belong to small values.
    small_bytes: usize,
    /// The peak of bytes in flight since the limit was last halved, plus a value that did not fit.
    max_bytes: usize,
    /// When the limit was last halved. A late value that began earlier does not halve it again.
    halved_at: Option<Instant>,
}

impl AdmissionLimit {
    /// The initial limit. A disk that writes 50 MB/s stores this much within `IN_TIME`, even
    /// alongside its other writes.
    const FIRST_BYTES: usize = 4 << 20;
    /// The limit is never halved below this. Small values may always use this much.
    const MIN_BYTES: usize = 1 << 20;
    const MAX_BYTES: usize = 6 << 20;
    /// A value that takes longer is late. This is a sixth of a command's timeout, so commands
    /// still complete if the limit doubles while the disk becomes three times slower.
    const IN_TIME: Duration = Duration::from_millis(500);

    /// Admits a value if it fits and its queue is empty.
    pub fn take(&self, bytes: usize) -> Option<BytesPermit> {
        let is_first = self.0.waiting[Self::line(bytes)].load(Ordering::Relaxed) == 0;
        is_first.then(|| self.take_if_fits(bytes))?
    }

    /// Waits in a queue that clients share fairly, and admits the value once it is first and fits.
    pub async fn take_in_turn(&self, bytes: usize) -> Result<BytesPermit, Rejected> {
        let waiting = Waiting(&self.0.waiting[Self::line(bytes)]);
        waiting.0.fetch_add(1, Ordering::Relaxed);
        let _first = self.0.lines[Self::line(bytes)].take(1).await?;
        loop {
            let released = self.0.released.notified();
            if let Some(permit) = self.take_if_fits(bytes) {
                return Ok(permit);
            }
            released.await;
        }
    }

    /// Creates a limit whose waiting values are counted by `calls` as memory in use.
    pub(crate) fn tracked_by(calls: &Calls) -> Self {
        let lines = [1, 1].map(|capacity| calls.track(Limit::new(capacity)));
        AdmissionLimit(Arc::new(Shared { lines, ..Shared::default() }))
    }

    fn line(bytes: usize) -> usize {
        usize::from(bytes > SMALL_BYTES)
    }

    /// Admits a value if it fits. One large value and `MIN_BYTES` of small ones always fit.
    fn take_if_fits(&self, bytes: usize) -> Option<BytesPermit> {
        let mut state = self.lock();
        let in_flight_bytes = state.in_flight_bytes + bytes;
        let is_guaranteed = match bytes > SMALL_BYTES {
            true => state.in_flight_bytes == state.small_bytes,
            false => state.small_bytes + bytes <= Self::MIN_BYTES,
        };
        if !is_guaranteed && in_flight_bytes > state.limit_bytes {
            // Counts rejected demand too, or the limit would never grow if all values are small.
            state.max_bytes = state.max_bytes.max(in_flight_bytes);
            return None;
        }
        state.take(bytes);
        Some(BytesPermit { limit: self.clone(), bytes, since: Instant::now() })
    }

    /// Returns the bytes in flight and the current limit.
    pub fn in_use(&self) -> (usize, usize) {
        let state = self.lock();
        (state.in_flight_bytes, state.limit_bytes)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().expect("nothing panics while it holds the lock")
    }
}

impl Default for State {
    fn default() -> Self {
        let limit_bytes = AdmissionLimit::FIRST_BYTES;
        State { limit_bytes, in_flight_bytes: 0, small_bytes: 0, max_bytes: 0, halved_at: None }
    }
}

impl State {
    fn take(&mut self, bytes: usize) {
        self.in_flight_bytes += bytes;
        self.small_bytes += if bytes > SMALL_BYTES { 0 } else { bytes };
        self.max_bytes = self.max_bytes.max(self.in_flight_bytes);
    }

    fn give_back(&mut self, bytes: usize, since: Instant, now: Instant) {
        self.in_flight_bytes -= bytes;
        self.small_bytes -= if bytes > SMALL_BYTES { 0 } else { bytes };
        if now - since <= AdmissionLimit::IN_TIME {
            let more_bytes = if self.halved_at.is_none() { bytes } else { bytes / 4 };
            let tried = (2 * self.max_bytes).clamp(self.limit_bytes, AdmissionLimit::MAX_BYTES);
            self.limit_bytes = (self.limit_bytes + more_bytes).min(tried);
        } else if self.halved_at.is_none_or(|halved_at| since >= halved_at) {
            self.limit_bytes = (self.limit_bytes / 2).max(AdmissionLimit::MIN_BYTES);
            self.max_bytes = self.in_flight_bytes;
            self.halved_at = Some(now);
        }
    }
}

impl Drop for BytesPermit {
    fn drop(&mut self) {
        self.limit.lock().give_back(self.bytes, self.since, Instant::now());
        self.limit.0.released.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    #[test]
    fn neither_small_nor_large_values_can_keep_the_others_out() {
        let limit = AdmissionLimit::default();
        let _small = limit.take(1).expect("the first");
        let _swap = limit.take(5 * MIB).expect("the first large one");
        assert!(limit.take(SMALL_BYTES + 1).is_none());
        let small: Vec<_> = std::iter::from_fn(|| limit.take(SMALL_BYTES)).collect();
        assert_eq!(small.len(), AdmissionLimit::MIN_BYTES / SMALL_BYTES - 1);
    }

    #[tokio::test]
    async fn values_that_do_not_fit_wait_in_order() {
        let limit = AdmissionLimit::default();
        let held = limit.take(3 * MIB).expect("the first");
        let mut waiting = [6 * MIB, MIB].map(|bytes| Box::pin(limit.take_in_turn(bytes)));
        let [first, second] = &mut waiting;
        assert!(futures::poll!(&mut *first).is_pending());
        assert!(futures::poll!(&mut *second).is_pending() && limit.take(MIB).is_none());
        drop(held);
        let first = first.await;
        assert!(futures::poll!(&mut *second).is_pending());
        drop(first);
        let _second = second.await;
        assert_eq!(limit.in_use().0, MIB);
    }

    #[test]
    fn what_is_refused_counts_as_tried() {
        let limit = AdmissionLimit::default();
        *limit.lock() = narrow();
        let mut is_in = false;
        for _ in 0..40 {
            let small = limit.take(MIB / 16).expect("a small one fits");
            is_in |= limit.take(MIB).is_some();
            drop(small);
        }
        assert!(is_in);
    }

    /// Returns a state with the lowest limit.
    fn narrow() -> State {
        State { limit_bytes: AdmissionLimit::MIN_BYTES, ..State::default() }
    }

    /// Returns the limit in MiB after `values` values of 1 MiB, which all started at `began`,
    /// have completed with the latency `took`.
    fn after(state: &mut State, began: Instant, values: usize, took: Duration) -> f64 {
        state.take(values * MIB);
        (0..values).for_each(|_| state.give_back(MIB, began, began + took));
        state.limit_bytes as f64 / MIB as f64
    }

    #[test]
    fn what_is_in_time_widens_it_and_what_is_late_narrows_it() {
        let (in_time, late) = (AdmissionLimit::IN_TIME, 2 * AdmissionLimit::IN_TIME);
        let (mut state, mut now) = (narrow(), Instant::now());
        let rounds = [
            // The limit doubles at first, because the capacity is unknown.
            (1, in_time, 2.0),
            (2, in_time, 4.0),
            // It is halved once for all values that were in flight together.
            (4, late, 2.0),
            // And then grows by a quarter in a round.
            (2, in_time, 2.5),
            (1, late, 1.25),
            // It never falls below the minimum.
            (1, late, 1.0),
            (1, late, 1.0),
        ];
        for (values, took, limit_mib) in rounds {
            assert_eq!(after(&mut state, now, values, took), limit_mib, "{values} in {took:?}");
            now += took;
        }
    }

    #[test]
    fn it_never_allows_more_than_twice_what_was_tried() {
        let now = Instant::now();
        let mut state = narrow();
        for (values, limit_mib) in [(1, 2.0), (1, 2.0), (1, 2.0), (2, 4.0), (1, 4.0), (4, 6.0)] {
            assert_eq!(
                after(&mut state, now, values, AdmissionLimit::IN_TIME),
                limit_mib,
                "{values}"
            );
        }
        assert_eq!(after(&mut state, now, 6, AdmissionLimit::IN_TIME), 6.0);
        assert_eq!(state.limit_bytes, AdmissionLimit::MAX_BYTES);
    }
}
