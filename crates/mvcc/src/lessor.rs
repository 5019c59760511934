//! Decides when leases expire. Times are readings of one replica's monotonic clock.
//!
//! Grants and renewals are replicated, and each gives the lease a new stamp. Every replica counts a
//! stamp down from when it applied it, which is after the client sent the request. The leader
//! proposes a [`CountDown`], which has no effect once the stamp has changed. So no lease expires
//! early, even if a deposed leader proposes or a renewal races with the expiry. Elections do not
//! restart TTLs, so they do not keep abandoned leases alive.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::planted::{Bug, is_planted};
use crate::{CountDown, Lease};

/// A lease is checkpointed after a tenth of its remaining time, but not more often than this.
/// A replica that restarts resumes from the checkpoint.
const MIN_CHECKPOINT_INTERVAL: Duration = Duration::from_secs(60);
/// Spreads a mass expiry, so that clients' writes and watchers keep up.
const MAX_PER_ROUND: usize = 256;

/// One replica's countdown of all leases.
#[derive(Default)]
pub struct Lessor {
    timers: BTreeMap<i64, Timer>,
    /// Lease IDs by due time.
    queue: BTreeSet<(Duration, i64)>,
    grace: Duration,
    leads_since: Option<Duration>,
    bug: Option<Bug>,
}

#[derive(Clone, Copy)]
struct Timer {
    lease: Lease,
    deadline: Duration,
    /// The deadline, or the next checkpoint if that is earlier.
    due: Duration,
}

impl Lessor {
    /// The shortest pause between rounds.
    pub const ROUND_INTERVAL: Duration = Duration::from_millis(50);

    /// After an outage nothing expires for `grace`, because clients were unable to renew.
    pub fn new(grace: Duration, bug: Option<Bug>) -> Self {
        Lessor { grace, bug, ..Lessor::default() }
    }

    /// Records an applied grant, renewal, checkpoint or revocation.
    pub fn set(&mut self, id: i64, lease: Option<Lease>, now: Duration) {
        let left = lease.map(|lease| (lease, self.remaining(&lease, now)));
        if let Some(previous) = self.timers.remove(&id) {
            self.queue.remove(&(previous.due, id));
        }
        let Some((lease, remaining)) = left else { return };
        let due = now + remaining.min(MIN_CHECKPOINT_INTERVAL.max(remaining / 10));
        self.timers.insert(id, Timer { lease, deadline: now + remaining, due });
        self.queue.insert((due, id));
    }

    /// Counts exactly these leases, as after a snapshot. Unchanged ones keep their progress.
    pub fn reset(&mut self, leases: &[Lease], now: Duration) {
        let mut previous = std::mem::take(&mut self.timers);
        self.queue.clear();
        for lease in leases {
            self.timers.extend(previous.remove_entry(&lease.id));
            self.set(lease.id, Some(*lease), now);
        }
    }

    /// Gives every lease its stored time again, after a period in which nobody could renew it.
    pub fn restart(&mut self, now: Duration) {
        let timers = std::mem::take(&mut self.timers);
        self.reset(&Vec::from_iter(timers.into_values().map(|timer| timer.lease)), now);
    }

    /// The time that a stored lease has left.
    pub fn remaining(&self, lease: &Lease, now: Duration) -> Duration {
        let ignores_stamps = is_planted(self.bug, Bug::RenewalKeepsDeadline);
        let timer =
            self.timers.get(&lease.id).filter(|it| it.lease.stamp == lease.stamp || ignores_stamps);
        let counted = timer.map_or(Duration::MAX, |timer| timer.deadline.saturating_sub(now));
        counted.min(Duration::from_millis(lease.remaining_ms))
    }

    /// The expiries and checkpoints to propose, oldest first. Each stays due until it is applied.
    /// `leads` is false if this replica is not the leader or its last round failed.
    pub fn round(&mut self, leads: bool, now: Duration) -> Vec<CountDown> {
        self.leads_since = leads.then(|| self.leads_since.unwrap_or(now));
        if self.leads_since.is_none_or(|since| now < since + self.grace) {
            return Vec::new();
        }
        let count_down = |&(_, id): &(Duration, i64)| {
            let Timer { lease: Lease { stamp, .. }, deadline, .. } = self.timers[&id];
            let remaining_ms = deadline.saturating_sub(now).as_nanos().div_ceil(1_000_000) as u64;
            CountDown { id, stamp, remaining_ms }
        };
        self.queue.range(..=(now, i64::MAX)).take(MAX_PER_ROUND).map(count_down).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn lease(id: i64, stamp: u64, seconds: u64) -> Lease {
        Lease { id, ttl: seconds as i64, stamp, remaining_ms: seconds * 1000 }
    }

    fn round(lessor: &mut Lessor, now: Duration) -> Vec<(i64, u64, u64)> {
        lessor.round(true, now).iter().map(|it| (it.id, it.stamp, it.remaining_ms)).collect()
    }

    #[test]
    fn a_snapshot_restarts_only_the_leases_that_were_renewed() {
        let mut lessor = Lessor::default();
        lessor.reset(&[lease(1, 1, 5), lease(2, 2, 5), lease(3, 3, 5)], SECOND);
        lessor.reset(&[lease(1, 1, 5), lease(2, 4, 5)], 3 * SECOND);
        assert_eq!(round(&mut lessor, 6 * SECOND - Duration::from_nanos(1)), []);
        assert_eq!(round(&mut lessor, 6 * SECOND), [(1, 1, 0)]);
        assert_eq!(round(&mut lessor, 8 * SECOND), [(1, 1, 0), (2, 4, 0)]);
    }

    #[test]
    fn only_a_leader_expires_and_only_after_the_grace_period() {
        let mut lessor = Lessor::new(2 * SECOND, None);
        lessor.reset(&[lease(1, 1, 5)], SECOND);
        assert_eq!(round(&mut lessor, SECOND), []);
        assert!(lessor.round(false, 9 * SECOND).is_empty());
        assert_eq!(round(&mut lessor, 10 * SECOND), []);
        assert_eq!(round(&mut lessor, 12 * SECOND), [(1, 1, 0)]);
    }

    #[test]
    fn a_restart_gives_back_the_time_that_has_passed() {
        let mut lessor = Lessor::default();
        lessor.reset(&[lease(1, 1, 5)], SECOND);
        lessor.restart(9 * SECOND);
        assert_eq!(round(&mut lessor, 13 * SECOND), []);
        assert_eq!(round(&mut lessor, 14 * SECOND), [(1, 1, 0)]);
    }

    #[test]
    fn a_late_checkpoint_does_not_extend_a_lease() {
        let mut lessor = Lessor::default();
        lessor.reset(&[lease(1, 1, 100)], Duration::ZERO);
        assert_eq!(round(&mut lessor, 60 * SECOND), [(1, 1, 40_000)]);
        lessor.set(1, Some(lease(1, 1, 40)), 70 * SECOND);
        assert_eq!(round(&mut lessor, 99 * SECOND), []);
        assert_eq!(round(&mut lessor, 100 * SECOND), [(1, 1, 0)]);
    }

    #[test]
    fn a_mass_expiry_takes_several_rounds() {
        let mut lessor = Lessor::default();
        lessor.reset(&Vec::from_iter((1..=300).map(|id| lease(id, 1, 2))), Duration::ZERO);
        for expected in [MAX_PER_ROUND, 300 - MAX_PER_ROUND, 0] {
            let due = lessor.round(true, 2 * SECOND);
            assert_eq!(due.len(), expected);
            due.iter().for_each(|due| lessor.set(due.id, None, 2 * SECOND));
        }
    }
}
