//! Decides when a leader that keeps losing and regaining its quorum hands over. No I/O.
//! The periodic check in `check_quorum.rs` calls `makes_way`, and starts the transfer.
//!
//! An *outage* is an election timeout or more in which no quorum acknowledges a heartbeat. Behind a
//! congested link, a leader's late heartbeats prevent an election, although it hardly commits. But
//! all links may be as slow, and then no other leader is better. So brief gaps do not count, and a
//! member that has been replaced tolerates twice as many outages the next time.
//!
//! An outage does not show whose fault it is: a follower that stalls while another member is dead
//! causes one too. So the leader steps down only by a transfer, and serves as usual while nobody
//! can take over.
//!
//! `is_planted!` guards a deliberate bug that only tests can enable. It is false in production.

use std::time::Duration;

use identity::is_planted;
use tokio::time::Instant;

use crate::leadership::placement::policy::NOTICE_ELECTIONS;

/// A leader first hands over after this many consecutive outages.
const TOLERATED: u32 = 3;
/// How many times `TOLERATED` can double for a member that keeps being replaced.
const MAX_DOUBLINGS: u32 = 3;
/// An outage that goes on is counted again after this many election timeouts, if a follower could
/// take over throughout. Otherwise the cluster could stay stuck: one follower's disk may hang,
/// while this leader's heartbeats keep the healthy follower from voting.
const REPEAT_ELECTIONS: u32 = 2;
/// Outages are consecutive if fewer election timeouts than this lie between them.
const ROW_ELECTIONS: u32 = 20;
/// After this many election timeouts without an outage, a member forgets that it was replaced.
const MEMORY_ELECTIONS: u32 = 2_000;

/// The outages of a member's terms as the leader.
#[derive(Default)]
pub struct QuorumLosses {
    /// When the ongoing outage will be counted as a further outage.
    repeats_at: Option<Instant>,
    in_a_row: u32,
    latest: Option<Instant>,
    /// Since when there have been enough consecutive outages for a transfer.
    due_since: Option<Instant>,
    /// Whether this member has tried a transfer since another member last led.
    has_tried: bool,
    times_replaced: u32,
}

impl QuorumLosses {
    /// Records that this member is not leading. It counts as replaced only once another leads.
    pub(crate) fn note_following(&mut self, has_leader: bool) {
        let was_replaced = has_leader && std::mem::take(&mut self.has_tried);
        self.times_replaced = MAX_DOUBLINGS.min(self.times_replaced + u32::from(was_replaced));
        (self.repeats_at, self.due_since, self.in_a_row) = (None, None, 0);
    }

    /// Whether the leader starts a transfer now. `silence` is the age of the latest heartbeat that
    /// a quorum has acknowledged, `distance` is the round trip to a quorum, and `timeout` is the
    /// election timeout. `has_replacement` says whether a follower can take over, and is called
    /// only during and soon after outages.
    pub(crate) fn makes_way(
        &mut self,
        now: Instant,
        silence: Duration,
        distance: Duration,
        timeout: Duration,
        has_replacement: impl Fn() -> bool,
    ) -> bool {
        let quiet = self.latest.map_or(Duration::MAX, |latest| now - latest);
        if quiet >= ROW_ELECTIONS * timeout {
            self.in_a_row = 0;
        }
        if quiet >= MEMORY_ELECTIONS * timeout {
            self.times_replaced = 0;
        }
        // Only one heartbeat is in flight at a time, so two round trips of silence are normal.
        let limit = (timeout / 2 + 2 * distance).clamp(timeout, timeout * 3 / 2);
        let next = now + REPEAT_ELECTIONS * timeout;
        match self.repeats_at {
            _ if silence <= limit => self.repeats_at = None,
            Some(_) if !has_replacement() => self.repeats_at = Some(next),
            Some(due) if now < due => {}
            Some(_) | None => {
                (self.repeats_at, self.latest) = (Some(next), Some(now));
                self.in_a_row += 1;
            }
        }
        let is_due = self.in_a_row >= TOLERATED << self.times_replaced;
        self.due_since = is_due.then(|| self.due_since.unwrap_or(now));
        // Gives the followers time to report their connectivity, which may be just as poor.
        let notice = match is_planted!(FallsSilentForNobody) {
            true => Duration::ZERO,
            false => NOTICE_ELECTIONS * timeout,
        };
        let makes_way = self.due_since.is_some_and(|since| now - since >= notice)
            && has_replacement()
            && !is_planted!(AlwaysResumes);
        if makes_way {
            (self.in_a_row, self.has_tried) = (0, true);
        }
        makes_way
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ELECTION_TIMEOUT: Duration = Duration::from_secs(1);
    const ZERO: Duration = Duration::ZERO;

    #[test]
    fn a_leader_makes_way_ever_more_rarely_and_never_for_brief_gaps() {
        for (gap, distance, is_replaced, expected) in [
            (ELECTION_TIMEOUT * 2, ELECTION_TIMEOUT, true, &[3, 9, 21][..]),
            (ELECTION_TIMEOUT * 5 / 4, ZERO, true, &[3, 9, 21]),
            (ELECTION_TIMEOUT * 5 / 4, ZERO, false, &[3, 6, 9, 12, 15, 18, 21, 24, 27]),
            (ELECTION_TIMEOUT * 5 / 4, ELECTION_TIMEOUT / 2, true, &[]),
            (ELECTION_TIMEOUT, ZERO, true, &[]),
        ] {
            let start = Instant::now();
            let mut outages = QuorumLosses::default();
            let makes_way = |number: &u32| {
                let now = start + 12 * *number * ELECTION_TIMEOUT;
                assert!(!outages.makes_way(now, ZERO, distance, ELECTION_TIMEOUT, || true));
                assert!(!outages.makes_way(now + gap, gap, distance, ELECTION_TIMEOUT, || true));
                let noticed = now + gap + NOTICE_ELECTIONS * ELECTION_TIMEOUT;
                let makes_way =
                    outages.makes_way(noticed, ZERO, distance, ELECTION_TIMEOUT, || true);
                if makes_way && is_replaced {
                    outages.note_following(true);
                }
                makes_way
            };
            assert_eq!(Vec::from_iter((1..30).filter(makes_way)), expected);
        }
    }

    #[test]
    fn one_long_outage_is_enough_while_a_follower_can_take_over() {
        for (has_replacement, expected) in [(true, &[9, 17][..]), (false, &[])] {
            let start = Instant::now();
            let mut outages = QuorumLosses::default();
            let makes_way = |second: &u32| {
                let silence = *second * ELECTION_TIMEOUT;
                outages
                    .makes_way(start + silence, silence, ZERO, ELECTION_TIMEOUT, || has_replacement)
            };
            assert_eq!(Vec::from_iter((0..20).filter(makes_way)), expected);
        }
    }

    #[test]
    fn a_leader_makes_way_only_if_a_replacement_appears_soon_after_the_outages() {
        for (second, expected) in [(20, true), (40, false)] {
            let start = Instant::now();
            let mut outages = QuorumLosses::default();
            let mut makes_way = |second: u32, silence, has_replacement| {
                let now = start + second * ELECTION_TIMEOUT;
                outages.makes_way(now, silence, ZERO, ELECTION_TIMEOUT, || has_replacement)
            };
            for second in [0, 4, 8, 12] {
                assert!(!makes_way(second, 2 * ELECTION_TIMEOUT, false));
                assert!(!makes_way(second + 1, ZERO, false));
            }
            assert_eq!(makes_way(second, ZERO, true), expected);
        }
    }
}
