//! When a leader that keeps losing and regaining its quorum makes way for another. No I/O.
//!
//! Behind a congested link, its late heartbeats prevent an election, although it hardly commits. But
//! all links may be as slow, and then no other leader is better. So brief gaps do not count, and a
//! member that has made way tolerates twice as many outages the next time.

use std::time::Duration;

use tokio::time::Instant;

use crate::planted::ShortcutBug;

/// A leader first makes way after this many outages in a row.
const TOLERATED: u32 = 3;
const MAX_DOUBLINGS: u32 = 3;
/// An outage counts again after this many election timeouts in which a quorum responds to probes.
/// One of its members may have a hung disk, while the heartbeats keep another from voting.
const REPEAT_ELECTIONS: u32 = 2;
/// It stays silent for this many: first its links must drain, and then the followers' leases end.
const SILENT_ELECTIONS: u32 = 8;
/// Outages are in a row if fewer election timeouts than this lie between them.
const ROW_ELECTIONS: u32 = 20;
/// After this many election timeouts without an outage, it forgets that it has made way.
const MEMORY_ELECTIONS: u32 = 2_000;

/// The outages of a member's terms as the leader.
#[derive(Default)]
pub struct Outages {
    /// When the ongoing outage counts again.
    repeats_at: Option<Instant>,
    in_a_row: u32,
    latest: Option<Instant>,
    times_made_way: u32,
    silent_until: Option<Instant>,
}

impl Outages {
    /// Whether the leader stays silent even if a quorum responds. `silence` is the age of the latest
    /// heartbeat that a quorum has acknowledged, and `None` on a member that does not lead or
    /// that no other could replace. `distance` is the round trip to a quorum, and `responds` says
    /// whether one responds to probes.
    pub fn makes_way(
        &mut self,
        now: Instant,
        silence: Option<Duration>,
        distance: Duration,
        responds: bool,
        timeout: Duration,
    ) -> bool {
        // One heartbeat waits for another, so distance alone explains two round trips of silence.
        let limit = (timeout / 2 + 2 * distance).clamp(timeout, timeout * 3 / 2);
        let is_withheld = !responds || self.silent_until > Some(now);
        let next = now + REPEAT_ELECTIONS * timeout;
        match self.repeats_at {
            _ if silence <= Some(limit) => self.repeats_at = None,
            Some(_) if is_withheld => self.repeats_at = Some(next),
            Some(due) if now < due => {}
            Some(_) | None => {
                self.repeats_at = Some(next);
                self.add(now, timeout);
            }
        }
        if silence.is_none() {
            self.in_a_row = 0;
            self.silent_until = None;
        }
        self.silent_until > Some(now) && !ShortcutBug::AlwaysResumes.is_planted()
    }

    fn add(&mut self, now: Instant, timeout: Duration) {
        let quiet = self.latest.replace(now).map_or(Duration::MAX, |latest| now - latest);
        if quiet >= MEMORY_ELECTIONS * timeout {
            self.times_made_way = 0;
        }
        self.in_a_row = if quiet < ROW_ELECTIONS * timeout { self.in_a_row + 1 } else { 1 };
        if self.in_a_row >> self.times_made_way >= TOLERATED {
            self.in_a_row = 0;
            self.times_made_way = MAX_DOUBLINGS.min(self.times_made_way + 1);
            self.silent_until = Some(now + SILENT_ELECTIONS * timeout);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_makes_way_ever_more_rarely_and_never_for_brief_gaps() {
        let timeout = Duration::from_secs(1);
        for (gap, distance, expected) in [
            (timeout * 2, timeout, &[3, 9, 21][..]),
            (timeout * 5 / 4, Duration::ZERO, &[3, 9, 21]),
            (timeout * 5 / 4, timeout / 2, &[]),
            (timeout, Duration::ZERO, &[]),
        ] {
            let start = Instant::now();
            let mut outages = Outages::default();
            let makes_way = |number: &u32| {
                let now = start + 12 * *number * timeout;
                assert!(!outages.makes_way(now, Some(Duration::ZERO), distance, true, timeout));
                outages.makes_way(now + gap, Some(gap), distance, true, timeout)
            };
            assert_eq!(Vec::from_iter((1..30).filter(makes_way)), expected);
        }
    }

    #[test]
    fn one_long_outage_is_enough_while_a_quorum_responds_to_probes() {
        let timeout = Duration::from_secs(1);
        for (responds, expected) in [(true, 6..14), (false, 0..0)] {
            let start = Instant::now();
            let mut outages = Outages::default();
            let makes_way = |second: &u32| {
                let silence = *second * timeout;
                outages.makes_way(start + silence, Some(silence), Duration::ZERO, responds, timeout)
            };
            assert_eq!(Vec::from_iter((0..20).filter(makes_way)), Vec::from_iter(expected));
        }
    }
}
