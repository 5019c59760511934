//! Decides which disks and links are slow, for `gryadkactl status` and the log of slow requests.
//!
//! A write waits for a sync on a majority of the members, and for the round trips to them. So the
//! member at which a write is slow is often not the cause.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

/// A disk is slow from this latency on, and a link from twice that, because a round trip also
/// includes the time that two busy processes wait for a CPU.
const SLOW: Duration = Duration::from_millis(50);
/// A sync time is the mean of at most `SYNCS` syncs, which have ended within this time.
const RECENT: Duration = Duration::from_secs(10);
const SYNCS: usize = 8;

/// The latest syncs of a disk.
#[derive(Default)]
pub struct SyncTimes {
    /// When the sync in progress began.
    began: Option<Instant>,
    /// The end and the duration of each finished sync, oldest first.
    ended: VecDeque<(Instant, Duration)>,
}

impl SyncTimes {
    pub fn begin(&mut self, now: Instant) {
        self.began = Some(now);
    }

    /// Ends the sync in progress, and returns its duration.
    pub fn end(&mut self, now: Instant) -> Duration {
        let took = now - self.began.take().unwrap_or(now);
        if self.ended.len() == SYNCS {
            self.ended.pop_front();
        }
        self.ended.push_back((now, took));
        took
    }

    /// How long a sync takes at present, or `None` if the disk is idle. A sync that has not ended
    /// counts once it is long enough to make any mean slow, so that a disk that hangs is seen.
    pub fn current(&self, now: Instant) -> Option<Duration> {
        let recent = self.ended.iter().filter(|(at, _)| now - *at < RECENT).map(|it| it.1);
        let mean = recent.clone().sum::<Duration>().checked_div(recent.count() as u32);
        let pending = self.began.map(|began| now - began);
        mean.max(pending.filter(|time| *time >= SLOW * SYNCS as u32))
    }
}

/// One member's recent measurements. A disk or link without a recent measurement is left out.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Timings {
    pub sync_ms: Option<f64>,
    /// The round trip to each other Raft voter, by name.
    pub round_trips_ms: BTreeMap<String, f64>,
}

/// Returns a line that names the slow disks of these members, and one that names the slow links
/// between them. A line is left out if there are none.
pub fn slow_parts<'a>(members: impl IntoIterator<Item = (&'a str, &'a Timings)>) -> Vec<String> {
    let is_slow = |ms: f64| ms >= SLOW.as_secs_f64() * 1000.0;
    let (mut disks, mut links) = (BTreeMap::new(), BTreeMap::new());
    for (name, timings) in members {
        disks.extend(timings.sync_ms.filter(|ms| is_slow(*ms)).map(|ms| (name.to_owned(), ms)));
        for (other, ms) in timings.round_trips_ms.iter().filter(|(_, ms)| is_slow(**ms / 2.0)) {
            // Both ends measure a link, and it is named once.
            let link = format!("{} to {}", name.min(other), name.max(other));
            let known = links.entry(link).or_insert(*ms);
            *known = ms.max(*known);
        }
    }
    let kinds = [("disk", "sync", disks), ("link", "round trip", links)];
    let lines = kinds.into_iter().filter(|(.., all)| !all.is_empty()).map(|(kind, step, all)| {
        let parts = all.iter().map(|(name, ms)| format!("{name} ({ms:.0} ms per {step})"));
        let plural = if all.len() > 1 { "s" } else { "" };
        format!("slow {kind}{plural}: {}", Vec::from_iter(parts).join(", "))
    });
    lines.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_slow_disks_and_links_are_named() {
        let member = |sync_ms, other: &str, ms| Timings {
            sync_ms,
            round_trips_ms: [(other.into(), ms)].into(),
        };
        let named = |a, b| slow_parts([("a", &a), ("b", &b)]);
        assert!(named(member(Some(49.0), "b", 99.0), member(None, "a", 0.2)).is_empty());
        assert_eq!(
            named(member(Some(350.2), "b", 1.0), member(Some(50.0), "a", 1.0)),
            ["slow disks: a (350 ms per sync), b (50 ms per sync)"]
        );
        assert_eq!(
            named(member(Some(1.0), "b", 210.0), member(Some(90.0), "a", 200.0)),
            ["slow disk: b (90 ms per sync)", "slow link: a to b (210 ms per round trip)"]
        );
    }

    #[test]
    fn the_sync_time_is_a_recent_one_or_that_of_a_hanging_sync() {
        let (mut times, start) = (SyncTimes::default(), Instant::now());
        let (at, ms) = (|ms| start + Duration::from_millis(ms), Duration::from_millis);
        assert_eq!(times.current(start), None);
        times.begin(start);
        assert_eq!(times.current(at(100)), None);
        assert_eq!(times.current(at(3000)), Some(ms(3000)));
        times.end(at(4000));
        assert_eq!(times.current(at(5000)), Some(ms(4000)));
        assert_eq!(times.current(at(4000) + RECENT), None);
        for began in (5000..).step_by(2).take(SYNCS) {
            times.begin(at(began));
            times.end(at(began + 2));
        }
        assert_eq!(times.current(at(6000)), Some(ms(2)));
    }
}
