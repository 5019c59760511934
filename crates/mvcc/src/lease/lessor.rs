//! Decides when leases expire. Times are readings of one replica's monotonic clock.
//!
//! Grants and renewals are replicated, and each gives the lease a new *stamp*, a unique version
//! number. Each replica starts the countdown when it applies the stamp, which is after the client
//! sent the request. The leader proposes a [`CountDown`], which has no effect once the stamp has
//! changed. So no lease expires early, even if a deposed leader proposes or a renewal races with
//! the expiry.
//!
//! Only time with a quorum counts, because clients cannot renew without one. So a lease leaves an
//! outage with the time that it had when the outage began. Elections do not restart TTLs. A new
//! leader briefly spares leases that have just expired (the *grace period*), but these delays do
//! not add up, so repeated elections do not keep abandoned leases alive.
//!
//! The caller runs `round` in a loop and proposes what it returns. After an empty round, it sleeps
//! for `pause`. `is_planted!` guards deliberate bugs, which only tests can turn on.

use std::time::Duration;

use identity::is_planted;

use crate::command::CountDown;
use crate::lease::timers::{Timer, Timers};
use crate::rows::Lease;

/// A checkpoint stores a lease's remaining time, so that a restarted replica continues from it.
/// One is due after a tenth of the remaining time, but not more often than this.
const MIN_CHECKPOINT_INTERVAL: Duration = Duration::from_secs(60);
/// The most proposals per call of `round`, so that a mass expiry does not hold up clients' writes.
const MAX_PER_ROUND: usize = 256;

/// One replica's countdown of all leases.
#[derive(Default)]
pub struct Lessor {
    timers: Timers,
    /// All deadlines are readings of this clock.
    clock: QuorumClock,
    grace: Duration,
    leads_since: Option<Duration>,
}

/// A clock that stands still during outages. It never advances faster than the replica's clock.
#[derive(Default)]
struct QuorumClock {
    /// A gap longer than this between quorum confirmations is an outage. `None` counts all time.
    max_gap: Option<Duration>,
    /// When the replica last had a quorum.
    confirmed: Duration,
    /// The total length of past outages.
    skipped: Duration,
}

impl QuorumClock {
    /// The time without outages. It stops `max_gap` after the last confirmation, because an outage
    /// cannot be recognized any earlier.
    fn read(&self, now: Duration) -> Duration {
        let end = self.max_gap.map_or(now, |gap| now.min(self.confirmed + gap));
        end.saturating_sub(self.skipped)
    }

    fn confirm(&mut self, at: Duration, now: Duration) {
        if at <= self.confirmed {
            return;
        }
        // Skip the entire outage, including the first `max_gap`, which `read` had counted, so the
        // clock may go back by that much. Test `now` and not `at`: if `read` has already stopped, a
        // late confirmation would otherwise make it jump forward.
        if self.max_gap.is_some_and(|gap| now > self.confirmed + gap) {
            self.skipped += at - self.confirmed;
        }
        self.confirmed = at;
    }
}

impl Lessor {
    /// The shortest pause between rounds.
    pub const ROUND_INTERVAL: Duration = Duration::from_millis(50);

    /// Creates a lessor. For the period `grace` after its election, a leader spares leases that are
    /// overdue by less than `grace`, because their clients may be reconnecting.
    pub fn new(grace: Duration) -> Self {
        Lessor { grace, ..Lessor::default() }
    }

    /// Stops the countdowns during outages: gaps above `max_gap` between `confirm_quorum` times.
    pub fn skipping_outages(mut self, max_gap: Duration) -> Self {
        let counts_outages = is_planted!(OutagesCountAgainstLeases);
        self.clock.max_gap = (!counts_outages).then_some(max_gap);
        self
    }

    /// Records that this replica had a quorum `ago` before `now`.
    pub fn confirm_quorum(&mut self, ago: Duration, now: Duration) {
        self.clock.confirm(now.saturating_sub(ago), now);
    }

    /// Records an applied grant, renewal, checkpoint or revocation.
    pub fn set(&mut self, id: i64, lease: Option<Lease>, now: Duration) {
        let Some(lease) = lease else { return self.timers.remove(id) };
        let timer =
            Timer { id, stamp: lease.stamp, stored_ms: lease.remaining_ms, ..Timer::default() };
        self.start(timer, self.remaining(&lease, now), now);
    }

    fn start(&mut self, timer: Timer, remaining: Duration, now: Duration) {
        let now = self.clock.read(now);
        let checkpoint = now + remaining.min(MIN_CHECKPOINT_INTERVAL.max(remaining / 10));
        self.timers.insert(Timer { deadline: now + remaining, checkpoint, ..timer });
    }

    /// Replaces the set of leases, as after a snapshot. Unchanged leases keep their countdowns.
    pub fn reset(&mut self, leases: impl Iterator<Item = Lease>, now: Duration) {
        let mut previous = std::mem::take(&mut self.timers);
        for lease in leases {
            if let Some(timer) = previous.get(lease.id) {
                previous.remove(lease.id);
                self.timers.insert(timer);
            }
            self.set(lease.id, Some(lease), now);
        }
    }

    /// Resets each lease to its stored remaining time, after a period when none could be renewed.
    pub fn restart(&mut self, now: Duration) {
        let mut done = None;
        while let Some(timer) = self.timers.after(done) {
            self.start(timer, Duration::from_millis(timer.stored_ms), now);
            done = Some(timer.id);
        }
    }

    /// The time that a stored lease has left. A new stamp starts from the stored time. Under the
    /// same stamp, the lower of the stored time and the running countdown wins, so a checkpoint
    /// that is applied late does not extend the lease.
    pub fn remaining(&self, lease: &Lease, now: Duration) -> Duration {
        let now = self.clock.read(now);
        let ignores_stamps = is_planted!(RenewalKeepsDeadline);
        let timer =
            self.timers.get(lease.id).filter(|it| it.stamp == lease.stamp || ignores_stamps);
        let counted = timer.map_or(Duration::MAX, |timer| timer.deadline.saturating_sub(now));
        counted.min(Duration::from_millis(lease.remaining_ms))
    }

    /// Returns the expiries and then the checkpoints to propose. Each is returned again until it is
    /// applied. Pass false for `leads` if this replica is not the leader or its last round failed.
    pub fn round(&mut self, leads: bool, now: Duration) -> Vec<CountDown> {
        self.leads_since = leads.then(|| self.leads_since.unwrap_or(now));
        let Some(since) = self.leads_since else { return Vec::new() };
        let is_new = now < since + self.grace;
        if is_new && is_planted!(ElectionsKeepLeases) {
            return Vec::new();
        }
        let now = self.clock.read(now);
        let cutoff = if is_new { now.saturating_sub(self.grace) } else { now };
        let count_down = |Timer { id, stamp, deadline, .. }| {
            let remaining_ms = deadline.saturating_sub(now).as_nanos().div_ceil(1_000_000) as u64;
            CountDown { id, stamp, remaining_ms }
        };
        let checkpoints = self.timers.to_checkpoint(cutoff).take(MAX_PER_ROUND);
        // A checkpoint with no time left would revoke the lease, even during the grace period.
        let checkpoints = checkpoints.filter(|timer| timer.deadline > now);
        self.timers.expired(cutoff).chain(checkpoints).take(MAX_PER_ROUND).map(count_down).collect()
    }

    /// How long to sleep after an empty round: until a lease is due, but at most `longest`. A
    /// follower sleeps until the time at which it could expire that lease if newly elected. If it
    /// slept longer, it could sleep through a short term as leader, and never expire the lease.
    pub fn pause(&self, longest: Duration, now: Duration) -> Duration {
        let delay = if self.leads_since.is_some() { Duration::ZERO } else { self.grace };
        let next = self.timers.next_due().map(|due| due + delay);
        let until_due = next.map_or(longest, |due| due.saturating_sub(self.clock.read(now)));
        until_due.max(Self::ROUND_INTERVAL).min(longest)
    }

    /// The memory allocated for the lease timers.
    pub fn memory_bytes(&self) -> u64 {
        self.timers.memory_bytes() as u64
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
        lessor.reset([lease(1, 1, 5), lease(2, 2, 5), lease(3, 3, 5)].into_iter(), SECOND);
        lessor.reset([lease(1, 1, 5), lease(2, 4, 5)].into_iter(), 3 * SECOND);
        assert_eq!(round(&mut lessor, 6 * SECOND - Duration::from_nanos(1)), []);
        assert_eq!(round(&mut lessor, 6 * SECOND), [(1, 1, 0)]);
        assert_eq!(round(&mut lessor, 8 * SECOND), [(1, 1, 0), (2, 4, 0)]);
    }

    #[test]
    fn only_a_leader_expires_and_only_after_the_grace_period() {
        let mut lessor = Lessor::new(2 * SECOND);
        lessor.reset([lease(1, 1, 5)].into_iter(), SECOND);
        assert_eq!(round(&mut lessor, SECOND), []);
        assert!(lessor.round(false, 6 * SECOND).is_empty());
        assert_eq!(round(&mut lessor, 6 * SECOND), []);
        assert_eq!(round(&mut lessor, 7 * SECOND), []);
        assert_eq!(round(&mut lessor, 8 * SECOND), [(1, 1, 0)]);
    }

    /// The first of these seconds, each with a quorum, in which a lease expires.
    fn expiry(lessor: &mut Lessor, mut seconds: impl Iterator<Item = u32>) -> Option<u32> {
        seconds.find(|second| {
            lessor.confirm_quorum(Duration::ZERO, *second * SECOND);
            !round(lessor, *second * SECOND).is_empty()
        })
    }

    #[test]
    fn an_outage_costs_a_lease_nothing() {
        let mut lessor = Lessor::default().skipping_outages(SECOND);
        lessor.reset([lease(1, 1, 30)].into_iter(), Duration::ZERO);
        assert_eq!(expiry(&mut lessor, 1..=10), None);
        lessor.confirm_quorum(80 * SECOND, 90 * SECOND);
        assert_eq!(round(&mut lessor, 90 * SECOND), []);
        assert_eq!(expiry(&mut lessor, 100..=110), None);
        assert_eq!(lessor.pause(60 * SECOND, 110 * SECOND), 10 * SECOND);
        assert_eq!(expiry(&mut lessor, 111..200), Some(120));
    }

    #[test]
    fn a_renewal_applied_before_an_outage_is_seen_to_end_does_not_gain_its_length() {
        let mut lessor = Lessor::default().skipping_outages(SECOND);
        lessor.set(1, Some(lease(1, 1, 5)), 100 * SECOND);
        assert_eq!(expiry(&mut lessor, 100..300), Some(106));
    }

    #[test]
    fn frequent_elections_delay_an_expiry_by_one_grace_period() {
        let mut lessor = Lessor::new(2 * SECOND).skipping_outages(SECOND);
        lessor.reset([lease(1, 1, 5)].into_iter(), Duration::ZERO);
        // Each term has one second with a quorum, after nine without.
        let expired = (1..100).find(|term| {
            lessor.round(false, (10 * term - 1) * SECOND);
            expiry(&mut lessor, 10 * term..=10 * term + 1).is_some()
        });
        assert_eq!(expired, Some(5 + 2));
    }

    #[test]
    fn a_restart_gives_back_the_time_that_has_passed() {
        let mut lessor = Lessor::default();
        lessor.reset([lease(1, 1, 5)].into_iter(), SECOND);
        lessor.restart(9 * SECOND);
        assert_eq!(round(&mut lessor, 13 * SECOND), []);
        assert_eq!(round(&mut lessor, 14 * SECOND), [(1, 1, 0)]);
    }

    #[test]
    fn a_late_checkpoint_does_not_extend_a_lease() {
        let mut lessor = Lessor::default();
        lessor.reset([lease(1, 1, 100)].into_iter(), Duration::ZERO);
        assert_eq!(round(&mut lessor, 60 * SECOND), [(1, 1, 40_000)]);
        lessor.set(1, Some(lease(1, 1, 40)), 70 * SECOND);
        assert_eq!(round(&mut lessor, 99 * SECOND), []);
        assert_eq!(round(&mut lessor, 100 * SECOND), [(1, 1, 0)]);
    }

    #[test]
    fn a_follower_wakes_often_while_a_lease_is_overdue_by_the_grace_period() {
        let mut lessor = Lessor::new(2 * SECOND);
        lessor.reset([lease(1, 1, 5)].into_iter(), Duration::ZERO);
        assert_eq!(lessor.pause(SECOND, 6 * SECOND), SECOND);
        assert_eq!(lessor.pause(SECOND, 7 * SECOND), Lessor::ROUND_INTERVAL);
    }

    #[test]
    fn a_leader_wakes_when_a_lease_is_due_and_never_spins() {
        let mut lessor = Lessor::new(10 * SECOND);
        assert_eq!(round(&mut lessor, Duration::ZERO), []);
        assert_eq!(lessor.pause(SECOND, Duration::ZERO), SECOND);
        lessor.set(1, Some(lease(1, 1, 5)), SECOND / 2);
        assert_eq!(lessor.pause(SECOND, 4 * SECOND), SECOND);
        assert_eq!(lessor.pause(SECOND, 5 * SECOND), SECOND / 2);
        // The grace period spares the overdue lease.
        assert_eq!(round(&mut lessor, 6 * SECOND), []);
        assert_eq!(lessor.pause(SECOND, 6 * SECOND), Lessor::ROUND_INTERVAL);
        lessor.round(false, 6 * SECOND);
        assert_eq!(lessor.pause(SECOND, 6 * SECOND), SECOND);
    }

    #[test]
    fn an_expiry_does_not_wait_behind_checkpoints() {
        let mut lessor = Lessor::default();
        lessor.reset((1..=1000).map(|id| lease(id, 1, 500)), Duration::ZERO);
        lessor.set(2000, Some(lease(2000, 2, 3)), 60 * SECOND);
        lessor.set(2001, Some(lease(2001, 3, 61)), SECOND);
        assert_eq!(
            round(&mut lessor, 63 * SECOND)[..3],
            [(2001, 3, 0), (2000, 2, 0), (1, 1, 437_000)]
        );
    }

    #[test]
    fn a_mass_expiry_takes_several_rounds() {
        let mut lessor = Lessor::default();
        lessor.reset((1..=300).map(|id| lease(id, 1, 2)), Duration::ZERO);
        for expected in [MAX_PER_ROUND, 300 - MAX_PER_ROUND, 0] {
            let due = lessor.round(true, 2 * SECOND);
            assert_eq!(due.len(), expected);
            due.iter().for_each(|due| lessor.set(due.id, None, 2 * SECOND));
        }
    }
}
