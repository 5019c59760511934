//! Checks whether the election timeout suits the round-trip times between the voters.

use std::time::Duration;

/// With an election timeout below this many round trips, one late heartbeat or one new connection
/// causes an election.
const MIN_ROUND_TRIPS: u32 = 4;
/// The election timeout that etcd advises, in round trips.
const SUGGESTED_ROUND_TRIPS: u32 = 10;
const STEP_MS: u64 = 500;

/// Suggests a longer election timeout, in steps of 500 ms, if `timeout` is too short.
pub fn suggest(timeout: Duration, round_trip: Duration) -> Option<Duration> {
    let milliseconds = (SUGGESTED_ROUND_TRIPS * round_trip).as_millis() as u64;
    let steps = ((milliseconds + STEP_MS / 2) / STEP_MS).max(1);
    (timeout < MIN_ROUND_TRIPS * round_trip).then(|| Duration::from_millis(steps * STEP_MS))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_timeout_of_few_round_trips_gets_a_suggestion() {
        let ms = Duration::from_millis;
        for (timeout, round_trip, expected) in [
            (300, 1, None),
            (300, 101, Some(1000)),
            (1000, 200, None),
            (1000, 302, Some(3000)),
            (5000, 503, None),
            (20, 6, Some(500)),
        ] {
            assert_eq!(suggest(ms(timeout), ms(round_trip)), expected.map(ms));
        }
    }
}
