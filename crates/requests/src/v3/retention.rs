//! Decides which history periodic compaction may discard after a start. No I/O and no clock.

use std::time::Duration;

use etcd_proto::times::TimesResponse;

/// The clock is trusted if it is at most this, or two retention periods, past the newest revision.
const PLAUSIBLE_GAP: Duration = Duration::from_secs(600);

/// The time of a member's start, for judging the age of revisions. A clock that is far ahead of
/// the newest revision may be wrong, or the data may be an old copy that was started for its
/// history. The gap does not count then.
pub fn believed_start_ms(clock_ms: i64, newest_revision_ms: i64, retention: Duration) -> i64 {
    let gap = Duration::from_millis(clock_ms.saturating_sub(newest_revision_ms).max(0) as u64);
    if gap <= PLAUSIBLE_GAP.max(retention.saturating_mul(2)) {
        clock_ms
    } else {
        newest_revision_ms
    }
}

/// Returns the revision that was current at `time_ms`, given the stored times from then on.
pub fn revision_at(time_ms: i64, times: &TimesResponse) -> Option<i64> {
    times.marks.first().filter(|mark| mark.time_ms <= time_ms)?;
    Some(times.marks.get(1).map_or(times.revision, |next| next.revision - 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_far_ahead_ages_no_history() {
        let start_ms = |clock_ms| believed_start_ms(clock_ms, 1000, Duration::from_secs(3600));
        assert_eq!([0, 7_000_000, 8_000_000].map(start_ms), [0, 7_000_000, 1000]);
    }
}
