//! Chooses the *floor* above which indices and revisions continue after a restore or a recovery.
//!
//! A backup does not know which fencing tokens were issued after it, by its own cluster or by any
//! that was restored from it. So the floor is a reading of the clock, in a unit so small that no
//! cluster counts as fast. Each floor then exceeds every number that an earlier one has led to.
//! Adding a constant by default would put the counters ahead of the clock, and lose that guarantee.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::DEFAULT_INDEX_BUMP;

/// The start of 2026, in Unix time. Microseconds since then stay below 2^52 for 142 years.
pub const EPOCH: Duration = Duration::from_secs(1_767_225_600);
/// The highest CASPaxos floor that release 0.9.0 accepts. Milliseconds stay below it until 2043.
pub const LOW_FLOORS: u64 = 1 << 39;

/// What a floor is for.
#[derive(Clone, Copy, PartialEq)]
pub enum Counter {
    /// Raft's v2 index or v3 revision, which counts the writes to all keys.
    Cluster,
    /// CASPaxos's indices, which count the writes to each key.
    Key,
}

#[derive(Debug, PartialEq, thiserror::Error)]
#[error(
    "this host's clock shows a year before 2026, and new fencing tokens are derived from it; set \
     the clock. Nothing was changed"
)]
pub struct WrongClock;

/// Returns the floor for a counter that is known to have reached `highest`. `bump` is the value of
/// `--bump-index`: 0 keeps the counter, and any other value but the default skips at least that
/// many.
pub fn floor(
    counter: Counter,
    highest: u64,
    bump: u64,
    now: SystemTime,
) -> Result<u64, WrongClock> {
    if bump == 0 {
        return Ok(highest);
    }
    let elapsed = now.duration_since(UNIX_EPOCH + EPOCH).map_err(|_| WrongClock)?;
    let is_slow = counter == Counter::Key && highest <= LOW_FLOORS;
    let clock = if is_slow { elapsed.as_millis() } else { elapsed.as_micros() };
    let clock = u64::try_from(clock).unwrap_or(u64::MAX);
    let least = match highest < clock {
        true => clock,
        // The counter is ahead of the clock, which so can only tell two restores apart.
        false => highest.saturating_add(DEFAULT_INDEX_BUMP + clock % DEFAULT_INDEX_BUMP),
    };
    Ok(least.max(highest.saturating_add(if bump == DEFAULT_INDEX_BUMP { 0 } else { bump })))
}

/// Returns the [`floor`] for a v3 revision.
pub fn revision_floor(highest: i64, bump: u64, now: SystemTime) -> Result<i64, WrongClock> {
    let floor = floor(Counter::Cluster, highest.unsigned_abs(), bump, now)?;
    Ok(floor.try_into().unwrap_or(i64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    const YEAR: u64 = 31_557_600;

    fn at(counter: Counter, highest: u64, bump: u64, seconds: u64) -> u64 {
        floor(counter, highest, bump, UNIX_EPOCH + EPOCH + Duration::from_secs(seconds)).unwrap()
    }

    #[test]
    fn any_file_continues_above_all_that_earlier_restores_have_led_to() {
        for (counter, writes_per_second) in [(Counter::Cluster, 999_999), (Counter::Key, 999)] {
            let (mut files, mut issued) = (vec![7], 7);
            for (second, file) in (YEAR..).zip([0, 0, 2, 2, 0, 5, 1, 7]) {
                let floor = at(counter, files[file], DEFAULT_INDEX_BUMP, second);
                assert!(floor > issued, "second {second}");
                issued = floor + writes_per_second;
                files.push(floor + 1);
            }
        }
    }

    #[test]
    fn a_counter_that_is_ahead_of_the_clock_still_skips() {
        for (counter, highest) in [(Counter::Cluster, 1 << 50), (Counter::Key, 1 << 38)] {
            let [first, second] = [1, 2].map(|it| at(counter, highest, DEFAULT_INDEX_BUMP, it));
            assert!(highest + DEFAULT_INDEX_BUMP < first && first < second);
        }
    }

    #[test]
    fn the_operator_keeps_the_counter_or_skips_more() {
        assert_eq!(floor(Counter::Key, 7, 0, UNIX_EPOCH), Ok(7));
        assert_eq!(floor(Counter::Key, 7, 5, UNIX_EPOCH), Err(WrongClock));
        assert_eq!(at(Counter::Key, 7, 5000, 2), 5007);
        // A bump that the clock covers must not lead past the next restore's floor.
        assert_eq!(at(Counter::Key, 7, 5, 2), 2000);
    }
}
