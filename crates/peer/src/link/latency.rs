//! Learns from a node's responses whether it is slow or overloaded. A *link* sends batches of calls
//! to a node, and all links to one node share a `Latency`. `stall.rs` feeds it and consults it.
//!
//! Behind a proxy, TCP describes only the hop to the proxy. Connecting succeeds immediately, and
//! the handshakes beyond the proxy use up the first batch's timeout. So a link keeps waiting for
//! batches that have timed out. If a response comes after all, later batches get more time
//! (an *allowance*).
//!
//! Only a response extends that time, so an earlier outage does not delay noticing the next one.
//!
//! A TLS handshake costs both nodes milliseconds of CPU time. If either is overloaded, new
//! connections would make that worse, so the links then wait much longer on their existing ones.
//!
//! The scenario `proxies` of `bin/campaign links` shows the need for the extra time, and
//! `bin/campaign starvation` the need to avoid handshakes.
//!
//! An overloaded member looks like a lossy link, on which overdue batches are normally resent on
//! new connections. So after a late response or a late timer, a link with TLS resends nothing for a
//! while, and keeps waiting for a request that the other host has received. TCP keepalive probes
//! that host meanwhile, so the wait ends soon if the host restarts.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use os::lock;
use tokio::time::Instant;

use crate::timeouts::{MAX_ALLOWANCE, OVERLOAD, ROUND_TRIPS};

static BY_URL: Mutex<BTreeMap<String, Weak<Latency>>> = Mutex::new(BTreeMap::new());

/// What this process has observed of one peer's response times.
#[derive(Default)]
pub struct Latency(Mutex<Observed>);

#[derive(Default)]
struct Observed {
    /// The shortest response time since the latest overdue response. Zero if none was overdue.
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

    /// Records a response. `is_overdue` says whether it came after the batch's timeout.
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

    /// Records that a batch sent at `left_at` got no response within its `allowance`. If no other
    /// response came since, the link is dead: reset the allowance, so quick retries see it heal.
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
