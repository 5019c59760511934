//! How many batches a *link* (the queue of calls to one peer) may have in flight, and how large
//! they may be. The first number is its *window*. A link is *distant* if its shortest round trip
//! takes at least `DISTANT`, and *nearby* otherwise.
//!
//! Each rule ends with the benchmark, or the scenario of `bin/campaign links`, that needs it.
//!
//! - Two batches suffice nearby, where waiting for one of them makes the next batch larger. On a
//!   distant link that wait would add up to a round trip, so more are sent, evenly spaced. A link
//!   can also become distant later (`reads`).
//! - Forwarded writes wait for the leader's disk. If that is slow, a third batch would miss the
//!   next sync while two wait for the current one, so such a link has a wider window too
//!   (`put-all-members` in `bin/bench rows grpc --sync-ms 4`).
//! - An overloaded node responds as late as a distant one. More batches in flight need more
//!   connections, so the link then keeps to the number that it has used before
//!   (`bin/campaign starvation`).
//! - A batch that timed out may have been too large for a slow node or link. The next one would be
//!   just as large and fail too, so each timeout halves the size, and responses let it grow again
//!   (`narrow`).

use std::time::{Duration, Instant};

use raft::DISTANT;

use crate::batch::{BATCH_BYTES, MAX_BATCH_CALLS};

/// The window of a nearby link.
const NEAR_BATCHES: usize = 2;
/// The window of a nearby link whose batches wait for fsyncs that take at least `SLOW_SYNC`.
const SYNCED_BATCHES: usize = 8;
const SLOW_SYNC: Duration = Duration::from_millis(3);
/// The window of a distant link.
pub const MAX_BATCHES: usize = 16;
/// After this many small batches in a row have taken at least `MOVED`, the node counts as distant.
const MOVED_BATCHES: u32 = 8;
const SMALL_BYTES: usize = 4 << 10;
const MOVED: Duration = Duration::from_millis(100);
/// How many batches a distant link sends per round trip.
const BATCHES_PER_ROUND_TRIP: u32 = 12;
/// The size below which batches do not shrink.
const MIN_BATCH_CALLS: usize = 8;

/// Tracks one link's batches, and decides when the next may be sent and how large it may be.
#[derive(Default)]
pub struct Window {
    in_flight: usize,
    /// The most batches that have ever been in flight together.
    max_in_flight: usize,
    last_sent: Option<Instant>,
    /// The shortest round trip, which stands for the distance. `note_route` can raise it.
    fastest: Option<Duration>,
    /// How many of the latest round trips took at least [`MOVED`], and the shortest of them.
    long: Option<(u32, Duration)>,
    /// The shortest recent round trip, which rises slowly while later ones are longer. `None`
    /// unless the link's batches wait for fsyncs.
    recent: Option<Duration>,
    /// The amount subtracted from `MAX_BATCH_CALLS` to shrink batches after timeouts.
    withheld: usize,
}

impl Window {
    /// The window of a link whose batches wait for the other node's disk.
    pub fn awaiting_syncs() -> Window {
        Window { recent: Some(Duration::ZERO), ..Window::default() }
    }

    /// How many batches have not ended.
    pub fn in_flight(&self) -> usize {
        self.in_flight
    }

    /// How long the next batch must wait; `None` means until another one ends.
    pub fn wait(&self, now: Instant) -> Option<Duration> {
        let is_disk_slow = self.recent >= Some(SLOW_SYNC) && self.fastest < Some(DISTANT);
        if self.in_flight < if is_disk_slow { SYNCED_BATCHES } else { NEAR_BATCHES } {
            return Some(Duration::ZERO);
        }
        let fastest = self.fastest.filter(|it| *it >= DISTANT && self.in_flight < MAX_BATCHES)?;
        Some((self.last_sent? + fastest / BATCHES_PER_ROUND_TRIP).saturating_duration_since(now))
    }

    /// Whether the node is nearby, and another batch would need more connections than ever before.
    pub fn is_at_peak(&self) -> bool {
        self.in_flight >= self.max_in_flight.max(1) && self.fastest < Some(DISTANT)
    }

    /// The most calls in the next batch.
    pub fn calls(&self) -> usize {
        MAX_BATCH_CALLS - self.withheld
    }

    /// Whether a call of `call_bytes` may join a batch of `batch_bytes`. Normally the last call may
    /// overshoot `BATCH_BYTES`. While batches are shrunk after a timeout, that limit shrinks in
    /// proportion to `calls` and is strict, so a large call is sent alone.
    pub fn fits(&self, batch_bytes: usize, call_bytes: usize) -> bool {
        match self.withheld {
            0 => batch_bytes < BATCH_BYTES,
            _ => batch_bytes + call_bytes <= BATCH_BYTES / MAX_BATCH_CALLS * self.calls(),
        }
    }

    /// Whether batches are shrunk after a timeout, and `queued` calls already fill one.
    pub fn is_congested(&self, queued: usize) -> bool {
        self.withheld > 0 && queued >= self.calls()
    }

    /// Adapts the size of batches to how the last one ended, and how much of its timeout it took.
    pub fn resize(&mut self, is_answered: bool, took: Duration, timeout: Duration) {
        let calls = match (is_answered, self.calls()) {
            // Shrink even after a response: on a slow link, it may come after the callers gave up.
            (_, calls) if took >= timeout => calls / 2,
            (true, calls) if took < timeout / 4 => calls * 2,
            // Grow by an eighth, because a distant node may never respond in a quarter of the
            // timeout.
            (true, calls) => calls + calls / MIN_BATCH_CALLS,
            (false, calls) => calls,
        };
        self.withheld = MAX_BATCH_CALLS - calls.clamp(MIN_BATCH_CALLS, MAX_BATCH_CALLS);
    }

    /// Records that a batch is being sent.
    pub fn begin(&mut self, now: Instant) {
        self.in_flight += 1;
        self.max_in_flight = self.max_in_flight.max(self.in_flight);
        self.last_sent = Some(now);
    }

    /// Records a batch's latency, to detect that the node has become distant. Only small batches
    /// count, because load and bandwidth delay large ones too.
    pub fn note_route(&mut self, bytes: usize, took: Duration) {
        let (count, shortest) = self.long.unwrap_or((0, took));
        self.long =
            (bytes <= SMALL_BYTES && took >= MOVED).then(|| (count + 1, took.min(shortest)));
        if let Some((_, shortest)) = self.long.take_if(|(count, _)| *count == MOVED_BATCHES) {
            self.fastest = Some(shortest);
        }
    }

    /// Takes the shortest round trip from another window.
    pub fn adopt_distance(&mut self, other: &Window) {
        self.fastest = other.fastest;
    }

    /// Records that a batch has ended, with its round trip if it got a response.
    pub fn end(&mut self, round_trip: Option<Duration>) {
        self.in_flight -= 1;
        self.fastest = self.fastest.into_iter().chain(round_trip).min();
        if let Some((recent, took)) = self.recent.as_mut().zip(round_trip) {
            // `recent` falls immediately, but needs 64 slow batches to rise from zero to
            // `SLOW_SYNC`. So only a disk that stays slow widens the window.
            *recent = took.min(*recent + SLOW_SYNC / 64).min(2 * SLOW_SYNC);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn only_a_nearby_link_is_limited_to_the_connections_that_it_has_used() {
        for (round_trip, is_limited) in [(Duration::from_millis(1), true), (DISTANT, false)] {
            let mut window = Window::default();
            assert!(!window.is_at_peak());
            (0..2).for_each(|_| window.begin(Instant::now()));
            window.end(Some(round_trip));
            assert!(!window.is_at_peak());
            window.begin(Instant::now());
            assert_eq!(window.is_at_peak(), is_limited);
        }
    }

    /// The waits before each batch that fits, after responses that took so many milliseconds.
    fn waits(round_trips: &[u64]) -> Vec<u128> {
        let (mut window, mut now, mut waits) = (Window::default(), Instant::now(), Vec::new());
        for milliseconds in round_trips {
            window.begin(now);
            window.end(Some(Duration::from_millis(*milliseconds)));
            window.note_route(0, Duration::from_millis(*milliseconds));
        }
        while let Some(wait) = window.wait(now) {
            now += wait;
            window.begin(now);
            waits.push(wait.as_millis());
        }
        waits
    }

    #[test]
    fn batches_shrink_until_a_slow_node_answers_in_time_and_grow_when_it_recovers() {
        let (mut window, timeout) = (Window::default(), Duration::from_secs(1));
        // How many of 100 batches are answered, and how large the next one is.
        let mut send = |took: &dyn Fn(u32) -> Duration| {
            let answered = (0..100).filter(|_| {
                let took = took(window.calls() as u32);
                window.resize(took < timeout, took, timeout);
                took < timeout
            });
            (answered.count(), window.calls())
        };
        assert_matches!(send(&|calls| calls * timeout / 40), (80.., ..50));
        assert_eq!(send(&|_| timeout), (0, MIN_BATCH_CALLS));
        assert_eq!(send(&|_| timeout * 3 / 4), (100, MAX_BATCH_CALLS), "a distant node");
    }

    #[test]
    fn a_slow_link_gets_fewer_bytes_in_a_batch() {
        let (mut window, timeout) = (Window::default(), Duration::from_secs(1));
        assert!(window.fits(100, BATCH_BYTES));
        window.resize(true, 8 * timeout, timeout);
        assert!(window.fits(100, BATCH_BYTES / 4) && !window.fits(100, BATCH_BYTES / 2));
    }

    #[test]
    fn only_lastingly_slow_syncs_widen_the_window_of_forwarded_writes() {
        let width = |mut window: Window, round_trips: &[u64]| {
            let now = Instant::now();
            for milliseconds in round_trips {
                window.begin(now);
                window.end(Some(Duration::from_millis(*milliseconds)));
            }
            std::iter::from_fn(|| window.wait(now).map(|_| window.begin(now))).count()
        };
        assert_eq!(width(Window::awaiting_syncs(), &[5; 100]), SYNCED_BATCHES);
        assert_eq!(width(Window::awaiting_syncs(), &[5, 5, 1].repeat(100)), NEAR_BATCHES);
        assert_eq!(width(Window::default(), &[5; 100]), NEAR_BATCHES);
    }

    #[test]
    fn distance_widens_the_window_and_load_does_not() {
        assert_eq!(waits(&[]), [0, 0]);
        assert_eq!(waits(&[1, 120]), [0, 0]);
        assert_eq!(waits(&[240, 120]), [&[0; 2][..], &[10; 14]].concat());
        assert_eq!(waits(&[&[1][..], &[120; 8]].concat()), waits(&[120]), "the node has moved");
    }
}
