//! Measures the round-trip time ("distance") to each other node, and detects slow links.
//!
//! Timeouts that are short on a local network grow with the distance, so a WAN needs no tuning.
//!
//! A *link* carries calls to one peer, in *batches*. There may be several links to the same peer,
//! and each reports its round trips to its own `Meter`.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use os::lock;
use raft::DISTANT;

/// The distance is the shortest of this many round trips, so that load hardly affects it.
const SAMPLES: usize = 8;
const MIN_SAMPLES: usize = 3;
/// Longer round trips come from a busy node, not from its distance.
const MAX_DISTANCE: Duration = Duration::from_secs(1);
/// A link is slow if a batch of at least `LARGE_BYTES` took over `SLOW_TIME_PER_BYTE` (3 Mbit/s).
const LARGE_BYTES: usize = 256 << 10;
const SLOW_TIME_PER_BYTE: Duration = Duration::from_micros(3);

/// The round-trip measurements of all links from this node to its peers.
#[derive(Default)]
pub struct RoundTrips(Mutex<Vec<Weak<Published>>>);

/// A link's measurements, as shared with other threads.
struct Published {
    url: String,
    /// Zero while the distance is unknown.
    distance_micros: AtomicU32,
    is_slow: AtomicBool,
    extends_deadlines: bool,
}

/// Measures the round trips of one link. Dropping it removes the link from `RoundTrips`.
pub struct Meter {
    round_trips: [Duration; SAMPLES],
    count: usize,
    published: Arc<Published>,
}

impl Meter {
    /// Records the size and the round-trip time of a batch.
    pub fn note_answer(&mut self, bytes: usize, took: Duration) {
        if bytes >= LARGE_BYTES {
            self.published.is_slow.store(took > SLOW_TIME_PER_BYTE * bytes as u32, Relaxed);
        }
        self.round_trips[self.count % SAMPLES] = took.min(MAX_DISTANCE);
        self.count += 1;
        self.published.distance_micros.store(self.distance().as_micros() as u32, Relaxed);
    }

    /// The shortest recent round trip, or zero while there are too few samples.
    pub fn distance(&self) -> Duration {
        let shortest = self.round_trips.into_iter().min();
        shortest.filter(|_| self.count >= MIN_SAMPLES).unwrap_or_default()
    }
}

impl RoundTrips {
    /// Registers a link. With `extends_deadlines`, large writes get longer timeouts if it is slow.
    pub fn meter(&self, url: &str, extends_deadlines: bool) -> Meter {
        let (distance_micros, is_slow) = Default::default();
        let published =
            Arc::new(Published { url: url.into(), distance_micros, is_slow, extends_deadlines });
        let mut links = lock(&self.0);
        links.retain(|link| link.strong_count() > 0);
        links.push(Arc::downgrade(&published));
        Meter { round_trips: [MAX_DISTANCE; SAMPLES], count: 0, published }
    }

    fn links(&self) -> Vec<Arc<Published>> {
        lock(&self.0).iter().filter_map(Weak::upgrade).collect()
    }

    /// The distance to each peer URL. A peer's quickest link is used, as others may wait for disks.
    fn distances(&self) -> BTreeMap<String, Duration> {
        let mut all = BTreeMap::<String, Duration>::new();
        for link in self.links() {
            let distance = Duration::from_micros(link.distance_micros.load(Relaxed).into());
            if !distance.is_zero() {
                let known = all.entry(link.url.clone()).or_insert(distance);
                *known = distance.min(*known);
            }
        }
        all
    }

    /// The round trip to the node with this peer URL; zero if it is unknown.
    pub fn to(&self, url: &str) -> Duration {
        self.distances().remove(url).unwrap_or_default()
    }

    /// The round trip to the farthest node; zero if all are nearby.
    pub fn farthest(&self) -> Duration {
        self.distances().into_values().filter(|it| *it >= DISTANT).max().unwrap_or_default()
    }

    /// Whether a large value may take long to reach some replica.
    pub(crate) fn has_slow_link(&self) -> bool {
        let is_distant = !self.farthest().is_zero();
        self.links()
            .iter()
            .any(|link| link.extends_deadlines && (is_distant || link.is_slow.load(Relaxed)))
    }
}

/// Returns `silence`, the time that a response has been outstanding, or zero if it is less than
/// three round trips of `distance`. A call may need three, because it may have to connect first.
pub fn unexplained(silence: Duration, distance: Duration) -> Duration {
    if silence < 3 * distance.min(MAX_DISTANCE) { Duration::ZERO } else { silence }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_distance_is_the_shortest_recent_round_trip_of_any_link_to_the_node() {
        let (url, ms) = ("http://distances.test:1", Duration::from_millis);
        let distances = RoundTrips::default();
        let (mut control, mut log) = (distances.meter(url, false), distances.meter(url, false));
        [900, 5].into_iter().for_each(|took| control.note_answer(0, ms(took)));
        assert_eq!(distances.to(url), Duration::ZERO, "two round trips are too few");

        (0..MIN_SAMPLES).for_each(|_| log.note_answer(0, ms(40)));
        control.note_answer(0, ms(6));
        assert_eq!(distances.to(url), ms(5));

        (0..SAMPLES).for_each(|_| control.note_answer(0, ms(30)));
        assert_eq!(distances.to(url), ms(30), "the route has changed");
        drop((control, log));
        assert_eq!(distances.to(url), Duration::ZERO);
    }
}
