//! Tracks one client's recent request rates, leases and busiest key prefixes in bounded memory, for
//! the operator's report on clients. No I/O.
//!
//! `TransferProgress` measures whether a connection's large transfers are slow. Such a connection
//! may be closed when others wait for its memory.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

/// Rates cover the current period of this length and the one before it.
const PERIOD: Duration = Duration::from_secs(5);
/// How many prefixes are counted, and how many of them are shown.
const PREFIXES: usize = 8;
const SHOWN_PREFIXES: usize = 3;
const MAX_PREFIX_BYTES: usize = 64;
/// At most this many leases are tracked per client, so the reported count stops here.
const MAX_LEASES: usize = 1000;

#[derive(Clone, Copy, Default)]
struct Counts {
    requests: u64,
    bytes: u64,
    /// The sum of the requests' durations.
    time: Duration,
}

pub struct Usage {
    period_began: Instant,
    current: Counts,
    previous: Option<Counts>,
    pub active_at: Instant,
    pub rejections: u64,
    /// When one of the client's connections was last closed to make room.
    pub evicted_at: Option<Instant>,
    /// The busiest prefixes by the Space-Saving algorithm, each with its count and its last use. The
    /// counts halve with each period, and a prefix goes when the rates no longer cover its last use.
    prefixes: Vec<(Vec<u8>, u64, Instant)>,
    /// The expiry time of each lease that the client has granted or renewed.
    leases: BTreeMap<i64, Instant>,
}

impl Usage {
    pub fn new(now: Instant) -> Usage {
        let (current, previous, evicted_at, prefixes, leases) = Default::default();
        let (period_began, active_at, rejections) = (now, now, 0);
        Usage {
            period_began,
            current,
            previous,
            active_at,
            rejections,
            evicted_at,
            prefixes,
            leases,
        }
    }

    /// Counts requests and their bytes in both directions. An empty key counts for no prefix.
    pub fn add(&mut self, now: Instant, requests: u64, bytes: usize, key: &[u8]) {
        self.advance(now);
        self.active_at = now;
        self.current.requests += requests;
        self.current.bytes += bytes as u64;
        if key.is_empty() {
            return;
        }
        let prefix = prefix_of(key);
        if let Some((_, count, used)) = self.prefixes.iter_mut().find(|it| it.0 == prefix) {
            (*count, *used) = (*count + 1, now);
        } else if self.prefixes.len() < PREFIXES {
            self.prefixes.push((prefix.to_vec(), 1, now));
        } else if let Some((rarest, count, used)) = self.prefixes.iter_mut().min_by_key(|it| it.1) {
            prefix.clone_into(rarest);
            (*count, *used) = (*count + 1, now);
        }
    }

    /// Adds the duration of the request that was counted last.
    pub(crate) fn add_time(&mut self, took: Duration) {
        self.current.time += took;
    }

    pub(crate) fn note_eviction(&mut self, now: Instant) {
        (self.rejections, self.evicted_at) = (self.rejections + 1, Some(now));
    }

    /// Records that a lease has this many seconds left. Zero or less means that it has ended.
    pub(crate) fn note_lease(&mut self, now: Instant, id: i64, seconds: i64) {
        if seconds <= 0 {
            self.leases.remove(&id);
        } else if self.leases.len() < MAX_LEASES || self.leases.contains_key(&id) {
            self.leases.insert(id, now + Duration::from_secs(seconds.min(1 << 30) as u64));
        }
    }

    pub(crate) fn describe(&mut self, now: Instant) -> Value {
        self.advance(now);
        let earlier = self.previous.map_or(Duration::ZERO, |_| PERIOD);
        let seconds = (now.saturating_duration_since(self.period_began) + earlier).as_secs_f64();
        let previous = self.previous.unwrap_or_default();
        let rate = |count: f64| (count / seconds.max(1.0) * 10.0).round() / 10.0;
        self.prefixes.sort_by_key(|(_, count, _)| std::cmp::Reverse(*count));
        let busiest = self.prefixes.iter().take(SHOWN_PREFIXES).map(|it| match &it.0[..] {
            // In v3, a range over all keys starts at the zero byte.
            [0] => "(all keys)".into(),
            prefix => String::from_utf8_lossy(prefix),
        });
        json!({
            "requestsPerSecond": rate((self.current.requests + previous.requests) as f64),
            // By Little's law, request time per second is the mean number of requests in flight.
            "inFlight": rate((self.current.time + previous.time).as_secs_f64()),
            "bytesPerSecond": rate((self.current.bytes + previous.bytes) as f64),
            "leases": self.leases.values().filter(|end| **end > now).count(),
            "rejections": self.rejections,
            "prefixes": Vec::from_iter(busiest),
        })
    }

    fn advance(&mut self, now: Instant) {
        let elapsed = now.saturating_duration_since(self.period_began);
        if elapsed < PERIOD {
            return;
        }
        let (ended, is_recent) = (std::mem::take(&mut self.current), elapsed < 2 * PERIOD);
        self.previous = Some(if is_recent { ended } else { Counts::default() });
        self.period_began = if is_recent { self.period_began + PERIOD } else { now };
        self.prefixes.retain(|(.., used)| *used + PERIOD >= self.period_began);
        self.prefixes.iter_mut().for_each(|(_, count, _)| *count = count.div_ceil(2));
        self.leases.retain(|_, end| *end > now);
    }
}

/// The combined progress of all large transfers on one connection.
pub struct TransferProgress {
    transfers: usize,
    /// The memory that cannot be freed until the transfers end.
    pub pinned_bytes: u64,
    step_began: Instant,
    step_bytes: usize,
}

impl TransferProgress {
    /// A connection is slow if it takes longer than this to transfer `STEP_BYTES`.
    const STEP_TIME: Duration = Duration::from_secs(1);
    const STEP_BYTES: usize = 2 << 20;

    pub fn new(now: Instant) -> TransferProgress {
        TransferProgress { transfers: 0, pinned_bytes: 0, step_began: now, step_bytes: 0 }
    }

    pub(crate) fn begin(&mut self, now: Instant) {
        if self.transfers == 0 {
            *self = TransferProgress::new(now);
        }
        self.transfers += 1;
    }

    pub(crate) fn advance(&mut self, now: Instant, bytes: usize) {
        self.step_bytes += bytes;
        if self.step_bytes >= TransferProgress::STEP_BYTES {
            (self.step_began, self.step_bytes) = (now, 0);
        }
    }

    pub fn end(&mut self) {
        self.transfers -= 1;
    }

    pub(crate) fn is_slow(&self, now: Instant) -> bool {
        self.transfers > 0 && now > self.step_began + TransferProgress::STEP_TIME
    }
}

/// A key's prefix: up to and including its second `/` or `:`, or the first if there is only one. A
/// separator in the first byte does not count. Only the first `MAX_PREFIX_BYTES` are considered.
pub(super) fn prefix_of(key: &[u8]) -> &[u8] {
    let key = &key[..key.len().min(MAX_PREFIX_BYTES)];
    let separators = (1..key.len()).filter(|at| matches!(key[*at], b'/' | b':'));
    separators.take(2).last().map_or(key, |at| &key[..=at])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_follow_the_last_ten_seconds_and_a_busy_prefix_outlasts_many_rare_ones() {
        let start = Instant::now();
        let (mut usage, at) = (Usage::new(start), |ms| start + Duration::from_millis(ms));
        for step in 0..2000 {
            let key = if step % 3 == 0 { "/registry/pods/a/b".into() } else { format!("k{step}") };
            usage.add(at(10 * step), 1, 50, key.as_bytes());
        }
        usage.note_lease(at(20_000), 7, 30);
        let shown = usage.describe(at(20_000));
        assert_eq!(
            (&shown["requestsPerSecond"], &shown["bytesPerSecond"]),
            (&json!(100.0), &json!(5000.0))
        );
        assert_eq!(
            (&shown["prefixes"][0], &shown["leases"]),
            (&json!("/registry/pods/"), &json!(1))
        );
        assert_eq!(usage.prefixes.len(), PREFIXES);

        let later = usage.describe(at(60_000));
        assert_eq!((&later["requestsPerSecond"], &later["leases"]), (&json!(0.0), &json!(0)));
        assert_eq!(later["prefixes"], json!([]));
    }

    #[test]
    fn a_prefix_is_listed_as_long_as_the_rates_cover_its_last_use() {
        let start = Instant::now();
        let (mut usage, at) = (Usage::new(start), |seconds| start + Duration::from_secs(seconds));
        (0..100_000).for_each(|_| usage.add(at(4), 1, 0, b"/burst/"));
        for second in 4..30 {
            usage.add(at(second), 1, 0, b"\0");
            let expected = &["/burst/", "(all keys)"][usize::from(second >= 10)..];
            assert_eq!(usage.describe(at(second))["prefixes"], json!(expected), "{second}");
        }
    }
}
