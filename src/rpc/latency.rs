//! Learns from a node's responses whether it is slow or overloaded. All links to the node share this.
//!
//! Behind a proxy, TCP describes only the hop to the proxy. Connecting succeeds immediately, and the
//! handshakes beyond the proxy count against the timeout of the first batch. So a link keeps listening
//! to batches that have timed out. If a response comes after all, later batches get more time.
//!
//! Only a response raises that time, so a dead link is noticed no later for having been dead before.
//!
//! A TLS handshake costs both nodes milliseconds of CPU time. If either of them is overloaded, new
//! connections would only make that worse, so the links then wait much longer for those they have.
//!
//! The scene `proxies` of `bin/campaign links` shows the need for the first rule, and
//! `bin/campaign starvation` the need for the second.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use tokio::time::Instant;
use util::lock;

use super::timeouts::{MAX_ALLOWANCE, OVERLOAD, ROUND_TRIPS};

static BY_URL: Mutex<BTreeMap<String, Weak<Latency>>> = Mutex::new(BTreeMap::new());

/// The observations of one node.
#[derive(Default)]
pub struct Latency(Mutex<Observed>);

#[derive(Default)]
struct Observed {
    /// The shortest response time since the latest overdue response, or zero without one.
    round_trip: Duration,
    responded_at: Option<Instant>,
    overloaded_at: Option<Instant>,
}

impl Latency {
    /// The observations of the node with this peer URL. They last as long as a link to it.
    pub fn of(url: &str) -> Arc<Latency> {
        let mut all = lock(&BY_URL);
        all.retain(|_, latency| latency.strong_count() > 0);
        let latency = all.get(url).and_then(Weak::upgrade).unwrap_or_default();
        all.insert(url.into(), Arc::downgrade(&latency));
        latency
    }

    /// How long a batch may take even if its timeout is shorter.
    pub fn allowance(&self) -> Duration {
        MAX_ALLOWANCE.min(ROUND_TRIPS * lock(&self.0).round_trip)
    }

    /// When the node last responded on any link.
    pub fn responded_at(&self) -> Option<Instant> {
        lock(&self.0).responded_at
    }

    /// Records a response. It `is_overdue` if it came after the batch's timeout.
    pub fn note_response(&self, took: Duration, is_overdue: bool) {
        let mut observed = lock(&self.0);
        observed.round_trip = if is_overdue { took } else { took.min(observed.round_trip) };
        observed.responded_at = Some(Instant::now());
        if is_overdue {
            observed.overloaded_at = observed.responded_at;
        }
    }

    /// Records that the other node, or this one, has done its work too late.
    pub fn note_overload(&self) {
        lock(&self.0).overloaded_at = Some(Instant::now());
    }

    /// Whether there has been a recent sign of overload. Silence is not one.
    pub fn is_overloaded(&self) -> bool {
        lock(&self.0).overloaded_at.is_some_and(|at| at.elapsed() < OVERLOAD)
    }

    /// Records that a batch has used up its allowance in vain. If the node has responded to nothing
    /// since the batch left, the link is dead, and short attempts notice soonest when it heals.
    pub fn note_silence(&self, left_at: Instant) {
        let mut observed = lock(&self.0);
        if observed.responded_at < Some(left_at) {
            observed.round_trip = Duration::ZERO;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_overdue_response_raises_the_allowance() {
        let ms = Duration::from_millis;
        let latency = Latency::default();
        for (took, is_overdue, allowance) in [
            (900, false, 0),
            (1500, true, 5000),
            (500, false, 2500),
            (900, false, 2500),
            (1, false, 5),
        ] {
            latency.note_response(ms(took), is_overdue);
            assert_eq!(latency.allowance(), ms(allowance), "after {took} ms");
        }
        latency.note_silence(Instant::now() + ms(1));
        assert_eq!(latency.allowance(), Duration::ZERO);
    }
}
