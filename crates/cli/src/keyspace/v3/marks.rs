//! Finds the revision that was current at a given time. The input is *time marks*: revisions with
//! timestamps, which may come from a wrong clock. The module does no I/O.
//!
//! Where the times go backwards, either the earlier marks are ahead or the later ones are behind.
//! Neither side is trusted, with one exception. A clock that was behind must jump forward again, at
//! the latest between its last mark and now. If there is no such jump, the later marks are right.

use etcd_proto::times::TimeMark;

use super::when::{CLOCK_SKEW, Time};

/// Clocks that differ by no more than this are both right.
const TOLERANCE_MS: i64 = 1000;
/// `push` keeps about one mark per period of this length, except around the time being searched for
/// and where the times go backwards.
const SAMPLE_MS: i64 = 10_000;
const MAX_CANDIDATES: usize = 8;

pub struct Search {
    time: Time,
    marks: Vec<TimeMark>,
}

/// The revision that was current at a time, and the stored timestamps on both sides of it.
pub struct RevisionAtTime {
    pub revision: i64,
    /// The last stored timestamp at or before the time.
    pub before: Option<TimeMark>,
    pub after: Option<TimeMark>,
}

#[derive(Debug, thiserror::Error)]
#[error(
    "{} is ambiguous, because a clock was wrong. The candidates are revisions {}; give a revision, \
     which `gryadkactl v3 history` helps to find",
    .time.with_zone(),
    Vec::from_iter(.candidates.iter().map(i64::to_string)).join(", ")
)]
pub struct Ambiguous {
    time: Time,
    /// The lowest possible revision, the likely ones, and the highest.
    pub candidates: Vec<i64>,
}

impl Search {
    pub fn new(time: Time) -> Search {
        Search { time, marks: Vec::new() }
    }

    /// Adds a revision's timestamp. Call it in revision order; a repeated revision is ignored.
    pub fn push(&mut self, mark: TimeMark) {
        if self.marks.last().is_some_and(|last| last.revision >= mark.revision) {
            return;
        }
        // Drop the previous mark if it is in order, close to its neighbors, and away from `time`.
        if let [.., first, middle] = self.marks[..]
            && (first.time_ms..=mark.time_ms).contains(&middle.time_ms)
            && !(first.time_ms..=mark.time_ms).contains(&self.time.0)
            && mark.time_ms.saturating_sub(first.time_ms) <= SAMPLE_MS
        {
            self.marks.pop();
        }
        self.marks.push(mark);
    }

    /// Returns the revision that was current at `self.time`, or the candidates if a wrong clock
    /// makes it ambiguous. `last` is the newest revision; the last mark applies up to it.
    pub fn finish(self, last: i64, now: Time) -> Result<RevisionAtTime, Ambiguous> {
        // The marks before `low` precede the time, and those from `high` on follow it. Any marks in
        // between could be on either side, and make the result ambiguous.
        let low = self.count_certainly_before(now);
        let high = self.first_certainly_after(now).max(low);
        let Search { time, marks } = self;
        let revision_before = |at: usize| marks.get(at).map_or(last, |mark| mark.revision - 1);
        if low == high {
            let before = marks[..low].last().copied();
            let after = marks.get(low).copied();
            return Ok(RevisionAtTime { revision: revision_before(low), before, after });
        }
        // The likely candidates are where the times pass `time` going forward.
        let is_crossing =
            |at: &usize| (marks[at - 1].time_ms..marks[*at].time_ms).contains(&time.0);
        let likely = (low + 1..high).filter(is_crossing).take(MAX_CANDIDATES);
        let candidates =
            [low].into_iter().chain(likely).chain([high]).map(revision_before).collect();
        Err(Ambiguous { time, candidates })
    }

    /// How many leading marks are at or before `self.time`, no matter which clock was wrong.
    ///
    /// A mark proves that for itself and all earlier marks if two things hold. No mark up to it is
    /// dated after the time. And it is not more than `TOLERANCE_MS` behind the latest of them,
    /// since its clock might then be behind. Marks that were certainly ahead (see the module's
    /// exception) are left out of both tests.
    fn count_certainly_before(&self, now: Time) -> usize {
        // For each mark, the largest forward step of the time from there until `now`.
        let mut later_jumps_ms = vec![0; self.marks.len() + 1];
        for (at, mark) in self.marks.iter().enumerate().rev() {
            let next_ms = self.marks.get(at + 1).map_or(now.0, |next| next.time_ms);
            later_jumps_ms[at] = next_ms.saturating_sub(mark.time_ms).max(later_jumps_ms[at + 1]);
        }
        let mut latest_ms = i64::MIN;
        let mut previous_ms = i64::MIN;
        let mut count = 0;
        for (at, mark) in self.marks.iter().enumerate() {
            let fall_ms = previous_ms.saturating_sub(mark.time_ms);
            // If this clock were behind, a later jump would make up for the fall, give or take
            // `CLOCK_SKEW`. Without such a jump, the earlier marks were ahead: forget their times.
            let is_correction = fall_ms > Time(later_jumps_ms[at]).plus(CLOCK_SKEW).0;
            previous_ms = mark.time_ms;
            latest_ms = if is_correction { mark.time_ms } else { latest_ms.max(mark.time_ms) };
            if latest_ms <= self.time.0 && latest_ms.saturating_sub(mark.time_ms) <= TOLERANCE_MS {
                count = at + 1;
            }
        }
        count
    }

    /// The position from which all marks are after `self.time`, no matter which clock was wrong.
    ///
    /// This mirrors `count_certainly_before`, without the exception. A mark is proof if it and all
    /// later marks are dated after the time, and it is not more than `TOLERANCE_MS` ahead of the
    /// earliest of them. `now` plus `CLOCK_SKEW` acts as a last mark, so a mark far in the future
    /// is not proof.
    fn first_certainly_after(&self, now: Time) -> usize {
        let mut earliest_ms = now.plus(CLOCK_SKEW).0;
        let mut first = self.marks.len();
        for (at, mark) in self.marks.iter().enumerate().rev() {
            earliest_ms = earliest_ms.min(mark.time_ms);
            if earliest_ms > self.time.0 && mark.time_ms.saturating_sub(earliest_ms) <= TOLERANCE_MS
            {
                first = at;
            }
        }
        first
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Revisions count from 1, and times are in seconds.
    fn find(times: &[i64], time: i64, now: i64) -> Result<i64, Vec<i64>> {
        let mut search = Search::new(Time(time * 1000));
        for (revision, time) in (1..).zip(times) {
            search.push(TimeMark { revision, time_ms: time * 1000 });
        }
        let place = search.finish(times.len() as i64, Time(now * 1000));
        place.map(|it| it.revision).map_err(|it| it.candidates)
    }

    #[test]
    fn a_wrong_clock_gives_the_right_revision_or_the_candidates() {
        assert_eq!(find(&[1, 2, 3, 4, 5, 6, 7], 4, 9), Ok(4));
        let ahead = [100, 7300, 110, 120, 130];
        assert_eq!(find(&ahead, 125, 140), Ok(4));
        assert_eq!(find(&ahead, 105, 140), Err(vec![1, 2]));
        assert_eq!(find(&ahead, 125, 9000), Err(vec![1, 4]));
        assert_eq!(find(&ahead[..2], 105, 140), Err(vec![1, 2]));
        let behind = [7000, 7010, 20, 7030, 7040];
        assert_eq!(find(&behind, 7035, 7050), Ok(4));
        assert_eq!(find(&behind, 7015, 7050), Err(vec![2, 3]));
    }
}
