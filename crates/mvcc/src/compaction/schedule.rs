//! When to compact automatically, on etcd's schedule.

use std::collections::VecDeque;
use std::time::Duration;

/// The longest time between periodic compactions.
const MAX_PERIOD: Duration = Duration::from_secs(3600);
/// The time between compactions that keep a number of revisions.
const REVISION_PERIOD: Duration = Duration::from_secs(300);
/// How often the revision is sampled in each period.
const SAMPLES: u32 = 10;

/// Chooses the revision to compact. Every replica runs one, so a new leader keeps the schedule.
#[derive(Debug, Default)]
pub struct Compactor {
    kept_time: Duration,
    kept_revisions: i64,
    period: Duration,
    /// Pairs of a time and the revision at that time, oldest first.
    samples: VecDeque<(Duration, i64)>,
    chosen_at: Duration,
    target: i64,
}

impl Compactor {
    /// Keeps at least `kept_time` of history.
    pub fn periodic(kept_time: Duration) -> Self {
        Compactor { kept_time, period: kept_time.min(MAX_PERIOD), ..Self::default() }
    }

    /// Keeps at least this many revisions before the current one.
    pub fn by_revision(count: u64) -> Self {
        let kept_revisions = count.try_into().unwrap_or(i64::MAX);
        Compactor { kept_revisions, period: REVISION_PERIOD, ..Self::default() }
    }

    /// The time between compactions.
    pub fn period(&self) -> Duration {
        self.period
    }

    /// How often to call [`Compactor::tick`].
    pub fn interval(&self) -> Duration {
        self.period / SAMPLES
    }

    /// Takes the time since startup and the current revision, and returns the revision to compact.
    /// Later calls return the same revision until the next is due, so that a failure is retried.
    pub fn tick(&mut self, now: Duration, revision: i64) -> Option<i64> {
        self.samples.push_back((now, revision));
        let old = self.samples.partition_point(|(at, _)| now - *at >= self.kept_time);
        if now - self.chosen_at >= self.period
            && let Some((_, revision)) = self.samples.drain(..old).next_back()
        {
            (self.chosen_at, self.target) = (now, revision - self.kept_revisions);
        }
        (self.target > 1).then_some(self.target)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first compactions (minute, revision) if revisions start at 100 and rise each minute.
    fn schedule(mut compactor: Compactor) -> Vec<(i64, i64)> {
        let mut targets = Vec::from_iter((0..100).filter_map(|tick| {
            let now = compactor.interval() * tick;
            let minute = now.as_secs() as i64 / 60;
            Some((minute, compactor.tick(now, 100 + minute)?))
        }));
        targets.dedup_by_key(|(_, target)| *target);
        targets.truncate(2);
        targets
    }

    #[test]
    fn it_keeps_the_retention_and_compacts_at_least_hourly() {
        let periodic = |minutes| Compactor::periodic(Duration::from_mins(minutes));
        assert_eq!(schedule(periodic(30)), [(30, 100), (60, 130)]);
        assert_eq!(schedule(periodic(180)), [(180, 100), (240, 160)]);
        assert_eq!(schedule(Compactor::by_revision(107)), [(10, 3), (15, 8)]);
        assert_eq!(schedule(Compactor::by_revision(u64::MAX)), []);
    }
}
