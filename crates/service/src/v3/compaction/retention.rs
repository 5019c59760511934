//! Decides which history periodic compaction may discard after a start. No I/O and no clock.

use std::time::Duration;

use etcd_proto::times::TimesResponse;

/// The clock is trusted if it is ahead of the newest revision by at most this or two retentions.
const PLAUSIBLE_GAP: Duration = Duration::from_secs(600);

/// Returns the time to assume for this member's start: `clock_ms`, or `newest_revision_ms` if the
/// clock is far ahead of it. In that case the clock may be wrong, or the data may be an old copy
/// that was started to read its history, so the gap must not make that history expire.
pub fn believed_start_ms(clock_ms: i64, newest_revision_ms: i64, retention: Duration) -> i64 {
    let gap = Duration::from_millis(clock_ms.saturating_sub(newest_revision_ms).max(0) as u64);
    if gap <= PLAUSIBLE_GAP.max(retention.saturating_mul(2)) {
        clock_ms
    } else {
        newest_revision_ms
    }
}

/// Returns the revision that was current at `time_ms`, from the result of a search by that time.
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
