//! Computes rates, latencies and outage lengths from the times of successful increments.
//!
//! In a run of a fault experiment (`run.rs`), clients increment counters while a fault is injected.
//! Each increment is a read and a conditional write.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// A time interval of a run, in nanoseconds since its clients started.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Window {
    /// The start, inclusive.
    pub from: u64,
    /// The end, exclusive.
    pub to: u64,
}

impl Window {
    /// The time from the window's start to its end.
    pub(crate) fn length(self) -> Duration {
        Duration::from_nanos(self.to - self.from)
    }
}

/// A successful increment. Times are on the same clock as `Window`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Increment {
    /// When the response arrived.
    pub at: u64,
    /// When the increment started, or when it was due if the rate is fixed.
    pub called: u64,
}

/// Increments, sorted by completion time.
#[derive(Clone, Default, Debug)]
pub struct Increments(Vec<Increment>);

impl FromIterator<Increment> for Increments {
    fn from_iter<I: IntoIterator<Item = Increment>>(increments: I) -> Increments {
        let mut increments: Vec<Increment> = increments.into_iter().collect();
        increments.sort_unstable();
        Increments(increments)
    }
}

/// Latency percentiles, in milliseconds.
#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
pub struct Latency {
    /// The median.
    pub p50: f64,
    /// The 99th percentile.
    pub p99: f64,
    /// The 99.9th percentile.
    pub p999: f64,
}

impl Latency {
    /// Computes the percentiles of durations in nanoseconds. Returns `None` if there are none.
    pub(super) fn of(mut took: Vec<u64>) -> Option<Latency> {
        took.sort_unstable();
        let last = took.len().checked_sub(1)?;
        let quantile = |q: f64| took[(last as f64 * q).round() as usize] as f64 / 1e6;
        Some(Latency { p50: quantile(0.5), p99: quantile(0.99), p999: quantile(0.999) })
    }
}

impl Increments {
    fn within(&self, window: Window) -> &[Increment] {
        let from = self.0.partition_point(|increment| increment.at < window.from);
        let to = self.0.partition_point(|increment| increment.at < window.to);
        &self.0[from..to]
    }

    /// The average number of increments per second in a window.
    pub(crate) fn per_second(&self, window: Window) -> f64 {
        self.within(window).len() as f64 / window.length().as_secs_f64()
    }

    /// The longest gap without an increment in a window.
    pub(crate) fn longest_silence(&self, window: Window) -> Duration {
        let mut last = window.from;
        let mut longest = 0;
        for at in self.within(window).iter().map(|increment| increment.at).chain([window.to]) {
            longest = longest.max(at - last);
            last = at;
        }
        Duration::from_nanos(longest)
    }

    /// The time from the start of a window to its first increment, or to its end if it has none.
    pub(crate) fn until_first(&self, window: Window) -> Duration {
        let first = self.within(window).first().map_or(window.to, |increment| increment.at);
        Duration::from_nanos(first - window.from)
    }

    /// The time from the start of a window until the rate reaches `per_second`, measured over the
    /// following half second. Returns `None` if that does not happen within the window.
    pub fn recovery(&self, window: Window, per_second: f64) -> Option<Duration> {
        const HALF_SECOND: u64 = 500_000_000;
        let wanted = per_second / 2.0;
        let begins = [window.from].into_iter().chain(self.within(window).iter().map(|it| it.at));
        let recovered = begins.take_while(|from| from + HALF_SECOND <= window.to).find(|from| {
            let half_second = Window { from: *from, to: from + HALF_SECOND };
            self.within(half_second).len() as f64 >= wanted
        })?;
        Some(Duration::from_nanos(recovered - window.from))
    }

    /// The latency of the increments that completed in a window; `None` if there were none.
    pub(crate) fn latency(&self, window: Window) -> Option<Latency> {
        let took = self.within(window).iter().map(|increment| increment.at - increment.called);
        Latency::of(took.collect())
    }

    /// The number of increments in each tenth of a second of a window.
    pub(crate) fn by_tenth_of_second(&self, window: Window) -> Vec<u32> {
        let mut counts = vec![0; tenths(window)];
        for increment in self.within(window) {
            if let Some(count) = counts.get_mut(((increment.at - window.from) / TENTH) as usize) {
                *count += 1;
            }
        }
        counts
    }

    /// A latency histogram for each tenth of a second of a window. Its [`CLASSES`] buckets end at
    /// 1 ms, 2 ms, 4 ms and so on, and the last one is unbounded.
    pub(crate) fn by_time_and_latency(&self, window: Window) -> Vec<[u32; CLASSES]> {
        let mut counts = vec![[0; CLASSES]; tenths(window)];
        for increment in self.within(window) {
            let milliseconds = (increment.at - increment.called) / 1_000_000;
            // The bit length is the bucket: 0 below 1 ms, 1 below 2 ms, 2 below 4 ms and so on.
            let class = (u64::BITS - milliseconds.leading_zeros()) as usize;
            if let Some(classes) = counts.get_mut(((increment.at - window.from) / TENTH) as usize) {
                classes[class.min(CLASSES - 1)] += 1;
            }
        }
        counts
    }
}

/// A tenth of a second, in nanoseconds.
const TENTH: u64 = 100_000_000;

/// The number of buckets in a latency histogram.
pub const CLASSES: usize = 12;

/// The number of whole tenths of a second in a window.
fn tenths(window: Window) -> usize {
    ((window.to - window.from) / TENTH) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = 1_000_000;
    const SECOND: Window = Window { from: 0, to: 1000 * MS };

    /// Increments that complete at these milliseconds, each with a latency of 2 ms.
    fn increments(at: impl IntoIterator<Item = u64>) -> Increments {
        at.into_iter().map(|at| Increment { at: at * MS, called: (at - 2) * MS }).collect()
    }

    #[test]
    fn a_silence_begins_and_ends_with_an_answer_or_with_the_window() {
        let silence =
            |at: &[u64]| increments(at.iter().copied()).longest_silence(SECOND).as_millis();
        assert_eq!(silence(&[]), 1000);
        assert_eq!(silence(&[100, 800, 900]), 700);
        assert_eq!(silence(&[400, 500]), 500);
        assert_eq!(silence(&[600, 700]), 600);
        // What came before or after it does not count.
        let window = Window { from: 300 * MS, to: 500 * MS };
        assert_eq!(increments([200, 600]).longest_silence(window).as_millis(), 200);
        assert_eq!(increments([200, 600]).until_first(window).as_millis(), 200);
        assert_eq!(increments([200, 350, 490]).until_first(window).as_millis(), 50);
    }

    #[test]
    fn a_rate_is_back_when_half_a_second_has_it() {
        // 100 a second, none for 700 ms, then 100 again.
        let at = (10..=1000).chain(1700..=3000).filter(|at| at % 10 == 0);
        let increments = increments(at);
        let after = Window { from: 1000 * MS, to: 3000 * MS };
        let recovery = increments.recovery(after, 90.0).unwrap().as_millis();
        assert!((650..=710).contains(&recovery), "{recovery}");
        assert_eq!(increments.recovery(after, 200.0), None);
        assert_eq!(increments.per_second(SECOND), 99.0);
        assert_eq!(increments.by_tenth_of_second(after)[..8], [1, 0, 0, 0, 0, 0, 0, 10]);
    }

    #[test]
    fn latencies_are_of_the_answers_in_the_window() {
        let increments: Increments =
            (1..=1000).map(|i| Increment { at: i * MS, called: 0 }).collect();
        let latency = increments.latency(Window { from: 0, to: 2000 * MS }).unwrap();
        assert_eq!((latency.p50, latency.p99, latency.p999), (501.0, 990.0, 999.0));
        assert_eq!(increments.latency(Window { from: 2000 * MS, to: 3000 * MS }), None);
    }

    #[test]
    fn latencies_are_counted_in_classes_that_double() {
        let took = |at, ms| Increment { at: at * MS, called: (at - ms) * MS };
        let increments: Increments =
            [took(100, 0), took(150, 1), took(190, 3), took(950, 900)].into_iter().collect();
        let counts = increments.by_time_and_latency(SECOND);
        assert_eq!(counts[1][..4], [1, 1, 1, 0]);
        assert_eq!((counts.len(), counts[9][10]), (10, 1));
    }
}
