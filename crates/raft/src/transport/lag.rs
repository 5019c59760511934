//! Measures replication lag as a time: the age of the oldest entry that a member lacks. No I/O.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

/// Writes count as stalled when the oldest uncommitted entry has waited this long.
pub const STALL_TIME: Duration = Duration::from_secs(10);
/// Beyond this many samples, every second one is dropped, so a long lag is measured more coarsely.
const MAX_SAMPLES: usize = 4096;

/// Samples of the leader's last log index, each with the time when it was first seen, oldest first.
#[derive(Default)]
pub struct AppendTimes(VecDeque<(u64, Instant)>);

/// How far a member is behind its leader.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ReplicationLag {
    /// The age of the oldest entry that the member lacks.
    pub time: Duration,
    /// Whether the member is a voter and lacks the entry at which writes are stalled.
    pub blocks_writes: bool,
}

impl AppendTimes {
    /// Samples the `last` log index, and drops samples up to `everywhere`, which all members have.
    pub fn note(&mut self, now: Instant, last: Option<u64>, everywhere: Option<u64>) {
        if let Some(last) = last.filter(|_| self.0.back().map(|it| it.0) < last) {
            self.0.push_back((last, now));
        }
        while self.0.pop_front_if(|(index, _)| Some(*index) <= everywhere).is_some() {}
        if self.0.len() > MAX_SAMPLES {
            self.0 = self.0.iter().copied().step_by(2).collect();
        }
    }

    /// How long ago the entry after `index` was appended; zero if there is none.
    pub fn age_after(&self, now: Instant, index: Option<u64>) -> Duration {
        let next = self.0.partition_point(|(sampled, _)| Some(*sampled) <= index);
        self.0.get(next).map_or(Duration::ZERO, |(_, at)| now - *at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lag_is_the_age_of_the_oldest_missing_entry() {
        let (mut times, start) = (AppendTimes::default(), Instant::now());
        let at = |seconds| start + Duration::from_secs(seconds);
        for (seconds, last) in [(0, 5), (1, 5), (2, 9), (7, 10)] {
            times.note(at(seconds), Some(last), Some(2));
        }
        let lags = [None, Some(4), Some(5), Some(9), Some(10)];
        assert_eq!(lags.map(|it| times.age_after(at(10), it).as_secs()), [10, 10, 8, 3, 0]);
    }

    #[test]
    fn a_member_that_stays_away_keeps_its_lag_in_bounded_memory() {
        let (mut times, start) = (AppendTimes::default(), Instant::now());
        let at = |seconds| start + Duration::from_secs(seconds);
        (1..=100_000).for_each(|index| times.note(at(index), Some(index), Some(0)));
        assert!(times.0.len() <= MAX_SAMPLES);
        assert_eq!(times.age_after(at(100_001), Some(0)).as_secs(), 100_000);

        times.note(at(100_001), Some(100_000), Some(100_000));
        assert!(times.0.is_empty());
    }
}
