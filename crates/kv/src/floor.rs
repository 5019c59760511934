//! Chooses the *floor* above which indices and revisions continue after a restore or a recovery.
//!
//! Clients use these numbers as fencing tokens, so none may be issued twice. But a backup does not
//! know which were issued after it, by its own cluster or by any that was restored from it. So the
//! floor is a reading of the clock, in a small unit. As long as a cluster counts more slowly than
//! the clock on average, each floor exceeds every number that was counted from an earlier floor.
//!
//! A *bump* is how many numbers the operator wants skipped. The default bump is not added to a
//! counter that is behind the clock, because that could put it ahead and lose the guarantee.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::DEFAULT_INDEX_BUMP;

/// The start of 2026, in Unix time. The clock counts microseconds since then, until 2028.
pub const EPOCH: Duration = Duration::from_secs(1_767_225_600);
/// The microseconds from `EPOCH` to the start of 2028.
const FAST_MICROS: u64 = 730 * 86_400 * 1_000_000;
/// From 2028 on, the clock counts 20,000 a second. Until 2086, that keeps it below 10^14, above
/// which Lua's cjson rounds numbers.
const SLOW_TICK_MICROS: u64 = 50;
/// The largest bump. Indices cannot be lowered again, so a typo must not use up their range.
pub const MAX_BUMP: u64 = 100 * DEFAULT_INDEX_BUMP;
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

/// How many numbers the operator wants skipped. With 0, the counter stays as it is.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Bump {
    /// `--bump-index`: skip to the clock's reading. Any value but the default also skips at least
    /// that many numbers.
    AtLeast(u64),
    /// `--exact-bump`: skip this many, whatever the clock shows.
    Exactly(u64),
}

impl Bump {
    pub const DEFAULT: Bump = Bump::AtLeast(DEFAULT_INDEX_BUMP);

    pub fn count(self) -> u64 {
        let (Bump::AtLeast(count) | Bump::Exactly(count)) = self;
        count
    }

    pub fn uses_clock(self) -> bool {
        matches!(self, Bump::AtLeast(1..))
    }
}

#[derive(Debug, PartialEq, thiserror::Error)]
#[error(
    "this host's clock shows a year before 2026, and new fencing tokens are derived from it; set \
     the clock. Nothing was changed"
)]
pub struct WrongClock;

/// Returns the floor for a counter that is known to have reached `highest`.
pub fn floor(
    counter: Counter,
    highest: u64,
    bump: Bump,
    now: SystemTime,
) -> Result<u64, WrongClock> {
    let bumped = highest.saturating_add(bump.count());
    if !bump.uses_clock() {
        return Ok(bumped);
    }
    let elapsed = now.duration_since(UNIX_EPOCH + EPOCH).map_err(|_| WrongClock)?;
    let micros = u64::try_from(elapsed.as_micros()).unwrap_or(u64::MAX);
    let slowed = micros.min(FAST_MICROS) + micros.saturating_sub(FAST_MICROS) / SLOW_TICK_MICROS;
    let clock = match counter {
        // Use milliseconds where possible, so that release 0.9.0 accepts the floor.
        Counter::Key if highest <= LOW_FLOORS => micros / 1000,
        // No bump puts a counter this far ahead, so it comes from a restore by release 0.10.0,
        // which counts microseconds after 2027 too. Only microseconds stay above that release's
        // other restores of the same data.
        _ if highest > slowed + 2 * MAX_BUMP => micros,
        _ => slowed,
    };
    let least = match highest < clock {
        true => clock,
        // The counter is ahead of the clock. Skip the default bump plus a part of the clock's
        // reading, so that two restores of the same data get different floors.
        false => highest.saturating_add(DEFAULT_INDEX_BUMP + clock % DEFAULT_INDEX_BUMP),
    };
    Ok(if bump == Bump::DEFAULT { least } else { least.max(bumped) })
}

/// Returns the [`floor`] for a v3 revision.
pub fn revision_floor(highest: i64, bump: Bump, now: SystemTime) -> Result<i64, WrongClock> {
    let floor = floor(Counter::Cluster, highest.unsigned_abs(), bump, now)?;
    Ok(floor.try_into().unwrap_or(i64::MAX))
}

/// Returns a warning if a counter outgrows a signed or an unsigned 32-bit number on its way from
/// `highest` to `floor`.
pub fn width_warning(highest: u64, floor: u64) -> Option<&'static str> {
    let warning = "revisions and indices will pass 32 bits, and cannot be lowered again. Clients \
                   that keep them in 32 bits, such as PowerDNS's etcd backend and Vineyard, then \
                   fail. To avoid that, use --exact-bump N, with a small N that exceeds the number \
                   of writes since this data was current, or else fencing tokens repeat";
    [1 << 31, 1 << 32].iter().any(|limit| highest < *limit && *limit <= floor).then_some(warning)
}

#[cfg(test)]
mod tests {
    use super::*;

    const YEAR: u64 = 31_557_600;
    const START_OF_2028: u64 = 1_830_297_600 - EPOCH.as_secs();

    fn at(counter: Counter, highest: u64, bump: u64, seconds: u64) -> u64 {
        let now = UNIX_EPOCH + EPOCH + Duration::from_secs(seconds);
        floor(counter, highest, Bump::AtLeast(bump), now).unwrap()
    }

    #[test]
    fn any_file_continues_above_all_that_earlier_restores_have_led_to() {
        for (counter, start, writes_per_second) in [
            (Counter::Cluster, YEAR, 999_999),
            (Counter::Cluster, START_OF_2028 - 4, 19_999),
            (Counter::Cluster, 30 * YEAR, 19_999),
            (Counter::Key, YEAR, 999),
            (Counter::Key, START_OF_2028 - 4, 999),
        ] {
            let (mut files, mut issued) = (vec![7], 7);
            for (second, file) in (start..).zip([0, 0, 2, 2, 0, 5, 1, 7]) {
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
    fn from_2028_on_the_clock_counts_20_000_a_second_from_where_it_stands() {
        let clock = |seconds| at(Counter::Cluster, 7, DEFAULT_INDEX_BUMP, seconds);
        assert_eq!(clock(START_OF_2028), START_OF_2028 * 1_000_000);
        assert_eq!(clock(START_OF_2028 + 3), clock(START_OF_2028) + 60_000);
        assert!(clock(60 * YEAR) < 10_u64.pow(14));
    }

    #[test]
    fn only_data_that_release_0_10_0_has_restored_keeps_the_microseconds() {
        let (then, now) = (3 * YEAR, 4 * YEAR);
        for counter in [Counter::Cluster, Counter::Key] {
            assert_eq!(at(counter, then * 1_000_000, DEFAULT_INDEX_BUMP, now), now * 1_000_000);
        }
        let bumped = at(Counter::Cluster, at(Counter::Cluster, 7, 1, now), MAX_BUMP, now + 1);
        let next = at(Counter::Cluster, bumped, DEFAULT_INDEX_BUMP, now + 2);
        assert!(bumped < next && next < 10_u64.pow(14));
    }

    #[test]
    fn an_exact_bump_ignores_the_clock() {
        for now in [UNIX_EPOCH, UNIX_EPOCH + 2 * EPOCH] {
            for count in [0, 1000, DEFAULT_INDEX_BUMP] {
                assert_eq!(floor(Counter::Cluster, 7, Bump::Exactly(count), now), Ok(7 + count));
            }
        }
    }

    #[test]
    fn only_a_counter_that_outgrows_32_bits_causes_a_warning() {
        for (highest, floor, warns) in [
            (7, (1 << 31) - 1, false),
            (7, 1 << 31, true),
            (1 << 31, (1 << 32) - 1, false),
            (1 << 31, 1 << 32, true),
            (1 << 32, 1 << 50, false),
        ] {
            assert_eq!(width_warning(highest, floor).is_some(), warns, "{highest} to {floor}");
        }
    }

    #[test]
    fn the_operator_keeps_the_counter_or_skips_more() {
        assert_eq!(floor(Counter::Key, 7, Bump::AtLeast(0), UNIX_EPOCH), Ok(7));
        assert_eq!(floor(Counter::Key, 7, Bump::AtLeast(5), UNIX_EPOCH), Err(WrongClock));
        assert_eq!(at(Counter::Key, 7, 5000, 2), 5007);
        // A bump that the clock covers must not lead past the next restore's floor.
        assert_eq!(at(Counter::Key, 7, 5, 2), 2000);
    }
}
