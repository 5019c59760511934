//! Decides when a working leader should hand over, and to whom. No I/O.
//!
//! There are three reasons: a voter can exchange messages with more voters than the leader can, the
//! leader's disk is much slower than those of a majority, or a *fit* voter (well connected, caught
//! up and not slow) has a higher priority. Connectivity decides which members can serve at all, so
//! it overrides the other reasons and an operator's choice. These rules keep hand-overs harmless:
//!
//! - A reason must hold for some time. That time doubles each time that the leader's disk has been
//!   slow again, that the preferred voter has lost the leadership again, or that a transfer to it
//!   has failed.
//! - The successor is in contact with as many voters as the leader.
//! - A voter counts as unfit well before it is slow enough to hand over as a leader.
//! - Disks are compared with one another, never with a fixed limit.
//!
//! While the preferred member's disk is slow, the leader appends empty entries to see whether it
//! has recovered, so even an idle cluster writes to disk.
//!
//! Start at `Policy::advise`. The *successor* is the best follower to hand over to, and the
//! *preferred* voter is a fit successor with a higher priority than the leader's.
//!
//! `is_planted!` guards a deliberate bug that only tests can enable. It is false in production.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use identity::{ReplicaId, is_planted};
use tokio::time::Instant;

/// How long a reason must hold before a transfer, without any backoff.
const BASE_DELAY: Duration = Duration::from_secs(2);
/// Members notice the loss of a voter within this many election timeouts of one another.
pub const NOTICE_ELECTIONS: u32 = 3;
const MAX_DOUBLINGS: u32 = 6;
/// The counts that lengthen a backoff are reset after this long without a new incident.
const MEMORY: Duration = Duration::from_secs(600);
/// A leader hands over if its disk is slower than a majority's by both this factor and this margin.
/// Half of each is enough to rule a voter out as a successor.
const SLOW_FACTOR: u32 = 4;
const SLOW_MARGIN: Duration = Duration::from_millis(10);

/// The leader's view of one voter, which may be the leader itself.
#[derive(Clone, Copy, Debug)]
pub struct Voter {
    pub id: ReplicaId,
    pub priority: u32,
    /// How long the voter takes to make an entry durable, including the network round trip.
    pub append_time: Option<Duration>,
    /// The network's share of `append_time`: the round-trip time.
    pub distance: Duration,
    /// Whether the voter can call and be called by a quorum, and has disk space.
    pub is_eligible: bool,
    /// The number of other voters with which this voter lacks two-way contact.
    pub unreached: u32,
    /// Whether this voter needs the current leader to form a majority of nearby, reachable voters.
    pub needs_leader: bool,
    pub is_caught_up: bool,
    /// The index of the last entry that the voter is known to have.
    pub matched: Option<u64>,
}

/// The voters as their leader sees them.
pub struct Voters<'a> {
    pub leader: Voter,
    /// When the leader's `append_time` was last observed.
    pub observed_at: Option<Instant>,
    pub followers: Vec<Voter>,
    /// Whether an operator has chosen this leader.
    pub is_pinned: bool,
    pub election_timeout: Duration,
    pub is_quorum: &'a dyn Fn(&BTreeSet<ReplicaId>) -> bool,
}

/// Why a leader hands over. `Reach` means that the successor is connected to more voters.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Reason {
    Reach,
    SlowDisk,
    Priority,
}

/// What a leader should do.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Advice {
    Stay,
    /// Append an entry, to measure whether a higher-priority voter's disk is now fast enough.
    Measure,
    HandOver(ReplicaId, Reason),
}

impl Voter {
    /// Whether this voter's disk is slower than `other`'s by `SLOW_FACTOR / fraction` and by
    /// `SLOW_MARGIN / fraction`.
    fn is_slower_than(&self, other: &Voter, fraction: u32) -> bool {
        let Some((own, others)) = self.append_time.zip(other.append_time) else { return false };
        let own = own.saturating_sub(self.distance);
        // The factor compares the two disks alone. The margin is added to the other's disk and
        // network time, because a disk that is faster than the network delays nobody.
        own > others.saturating_sub(other.distance) * SLOW_FACTOR / fraction
            && own > others + SLOW_MARGIN / fraction
    }
}

impl Voters<'_> {
    /// Whether a quorum of caught-up voters has faster disks than `voter`. A `fraction` of 1
    /// applies the full thresholds, for a leader, and 2 applies half of them, for a successor.
    fn is_slow(&self, voter: &Voter, fraction: u32) -> bool {
        let all = self.followers.iter().chain([&self.leader]);
        let faster = all.filter(|it| it.is_caught_up && voter.is_slower_than(it, fraction));
        (self.is_quorum)(&faster.map(|it| it.id).collect())
    }

    fn reaches_as_many(&self, voter: &Voter) -> bool {
        voter.unreached <= self.leader.unreached || is_planted!(IgnoresReach)
    }

    fn is_fit(&self, voter: &Voter) -> bool {
        voter.is_eligible
            && self.reaches_as_many(voter)
            && voter.is_caught_up
            && voter.append_time.is_some()
            && !self.is_slow(voter, 2)
    }

    /// The best follower to lead next. It may be lagging, slow or badly connected, if all are.
    /// `rank` lists the criteria by importance. Priority 0 means unwilling to lead, so it ranks
    /// below a slow disk, whereas other priorities only decide among equally fit voters. A lagging
    /// voter counts as priority 0.
    pub(crate) fn successor(&self) -> Option<&Voter> {
        let rank = |it: &&Voter| {
            let priority = if it.is_caught_up { it.priority } else { 0 };
            (
                it.is_eligible,
                self.reaches_as_many(it),
                priority > 0,
                self.is_fit(it),
                priority,
                it.matched,
            )
        };
        self.followers.iter().max_by_key(rank)
    }

    /// A follower that has the `committed` entries, and can win and serve without this leader.
    pub fn replacement(&self, committed: Option<u64>) -> Option<&Voter> {
        let can_take_over =
            |it: &&Voter| it.is_eligible && !it.needs_leader && it.matched >= committed;
        let rank = |it: &&Voter| (it.priority > 0, it.matched, it.priority);
        self.followers.iter().filter(can_take_over).max_by_key(rank)
    }
}

/// The state that the policy keeps between decisions.
#[derive(Default)]
pub struct Policy {
    slow_since: Option<Instant>,
    /// Since when some voter has been in contact with more voters than the leader.
    outreached_since: Option<Instant>,
    failed_transfers: BTreeMap<ReplicaId, Incidents>,
    /// The best successor, if it is fit and has a higher priority than the leader, and since when.
    preferred: Option<(ReplicaId, Instant)>,
    /// This member's handovers because of a slow disk.
    slow_handovers: Incidents,
    leader: Option<ReplicaId>,
    /// How often each member has lost the leadership, whatever the reason.
    losses: BTreeMap<ReplicaId, Incidents>,
}

/// The number of incidents of one kind, and the time of the latest.
#[derive(Clone, Copy, Default)]
struct Incidents(Option<(u32, Instant)>);

impl Incidents {
    fn count(self, now: Instant) -> u32 {
        self.0.filter(|(_, at)| now - *at < MEMORY).map_or(0, |(count, _)| count)
    }

    fn add(&mut self, now: Instant) {
        self.0 = Some((self.count(now) + 1, now));
    }

    fn delay(self, now: Instant) -> Duration {
        BASE_DELAY * (1 << self.count(now).min(MAX_DOUBLINGS))
    }
}

impl Policy {
    /// Records the current leader. Every member counts how often each has lost the leadership,
    /// because any of them may lead next.
    pub(crate) fn note_leader(&mut self, now: Instant, leader: ReplicaId) {
        if let Some(old) = self.leader.replace(leader).filter(|old| *old != leader)
            && !is_planted!(ForgetsFailures)
        {
            self.losses.retain(|_, losses| losses.count(now) > 0);
            self.losses.entry(old).or_default().add(now);
        }
    }

    pub(crate) fn note_failed_transfer(&mut self, now: Instant, to: ReplicaId) {
        self.failed_transfers.retain(|_, failures| failures.count(now) > 0);
        self.failed_transfers.entry(to).or_default().add(now);
    }

    fn failures(&self, id: ReplicaId) -> Incidents {
        self.failed_transfers.get(&id).copied().unwrap_or_default()
    }

    /// Resets the timers of all reasons to hand over. Called while this member cannot hand over,
    /// and when it acts on the advice to do so.
    pub fn reset(&mut self) {
        (self.slow_since, self.outreached_since, self.preferred) = (None, None, None);
    }

    /// Decides what the leader should do. It is called several times a second.
    pub(crate) fn advise(&mut self, now: Instant, voters: &Voters<'_>) -> Advice {
        match self.better_connected(now, voters) {
            Some(id) => Advice::HandOver(id, Reason::Reach),
            None if voters.is_pinned => Advice::Stay,
            None => self.advise_by_fitness(now, voters),
        }
    }

    /// Returns a voter that reaches more voters than the leader does. Some such voter must have
    /// existed for `NOTICE_ELECTIONS` election timeouts, and for the backoff of failed transfers.
    fn better_connected(&mut self, now: Instant, voters: &Voters<'_>) -> Option<ReplicaId> {
        let is_better = |it: &&Voter| {
            it.unreached < voters.leader.unreached
                && it.is_eligible
                && it.is_caught_up
                && it.priority > 0
                && !is_planted!(StrandsFollowers)
        };
        let rank =
            |it: &&Voter| (self.failures(it.id).count(now), it.unreached, Reverse(it.priority));
        let best = voters.followers.iter().filter(is_better).min_by_key(rank).map(|it| it.id);
        self.outreached_since = best.map(|_| self.outreached_since.unwrap_or(now));
        let lasted = now - self.outreached_since?;
        let notice = NOTICE_ELECTIONS * voters.election_timeout;
        best.filter(|id| lasted >= self.failures(*id).delay(now).max(notice))
    }

    /// Hands over to a fit successor if the leader's disk has stayed slow, or else if the successor
    /// has had a higher priority for long enough. Otherwise it asks for a measurement if a voter
    /// with a higher priority is unfit only because its append time is slow or unknown.
    fn advise_by_fitness(&mut self, now: Instant, voters: &Voters<'_>) -> Advice {
        let leader = &voters.leader;
        let successor = voters.successor().filter(|it| it.priority > 0 && voters.is_fit(it));
        let is_slow = voters.is_slow(leader, 1);
        self.slow_since = is_slow.then(|| self.slow_since.unwrap_or(now));
        let preferred = successor.filter(|it| it.priority > leader.priority).map(|it| it.id);
        let known = self.preferred.filter(|(id, _)| Some(*id) == preferred);
        self.preferred = known.or(preferred.map(|id| (id, now)));

        let delay = self.slow_handovers.delay(now);
        let probation = |id| {
            let after_losses = self.losses.get(&id).map_or(BASE_DELAY, |it| it.delay(now));
            after_losses.max(self.failures(id).delay(now))
        };
        // Require a slow sample taken after `delay`: one slow sync before idling proves nothing.
        let stays_slow = self.slow_since.is_some_and(|it| voters.observed_at >= Some(it + delay));
        let is_doubtful = |it: &Voter| {
            it.priority > leader.priority
                && it.is_eligible
                && it.is_caught_up
                && voters.reaches_as_many(it)
                && !voters.is_fit(it)
        };
        match (successor, self.preferred) {
            (Some(successor), _) if stays_slow => {
                self.slow_handovers.add(now);
                Advice::HandOver(successor.id, Reason::SlowDisk)
            }
            (_, Some((id, since))) if now - since >= probation(id) => {
                Advice::HandOver(id, Reason::Priority)
            }
            _ if voters.followers.iter().any(is_doubtful) => Advice::Measure,
            _ => Advice::Stay,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STEP: Duration = Duration::from_millis(500);

    /// Voters 1, 2, ... with these priorities and append times in milliseconds. Voter 1 leads.
    fn voters(given: &[(u32, u64)]) -> Voters<'static> {
        let mut all = Vec::from_iter(given.iter().zip(1..).map(|(&(priority, ms), id)| Voter {
            id,
            priority,
            append_time: Some(Duration::from_millis(ms)),
            distance: Duration::ZERO,
            is_eligible: true,
            unreached: 0,
            needs_leader: false,
            is_caught_up: true,
            matched: Some(10 - id),
        }));
        Voters {
            leader: all.remove(0),
            observed_at: None,
            followers: all,
            is_pinned: false,
            election_timeout: Duration::from_secs(1),
            is_quorum: &|it| it.len() > 1,
        }
    }

    /// The first handover within a minute of writes, or else the last advice, and how long it took.
    fn advice(policy: &mut Policy, mut voters: Voters<'_>) -> (Advice, u64) {
        let (began, mut last) = (Instant::now(), Advice::Stay);
        policy.reset();
        for step in 0..120 {
            voters.observed_at = Some(began + step * STEP);
            last = policy.advise(began + step * STEP, &voters);
            if matches!(last, Advice::HandOver(..)) {
                return (last, (step * STEP).as_secs());
            }
        }
        (last, 60)
    }

    #[test]
    fn the_best_voter_leads() {
        use Advice::{HandOver, Measure, Stay};
        for (given, expected) in [
            ([(1, 1), (1, 1), (1, 1)], Stay),
            ([(1, 100), (1, 1), (1, 1)], HandOver(2, Reason::SlowDisk)),
            ([(1, 100), (0, 1), (1, 1)], HandOver(3, Reason::SlowDisk)),
            ([(9, 100), (1, 1), (2, 1)], HandOver(3, Reason::SlowDisk)),
            ([(1, 100), (0, 1), (0, 1)], Stay),
            ([(1, 200), (1, 100), (1, 100)], Stay),
            ([(1, 100), (1, 1), (1, 100)], Stay),
            ([(1, 8), (1, 0), (1, 0)], Stay),
            ([(1, 1), (2, 1), (3, 1)], HandOver(3, Reason::Priority)),
            ([(0, 1), (0, 1), (1, 1)], HandOver(3, Reason::Priority)),
            ([(0, 1), (0, 1), (0, 1)], Stay),
            ([(1, 100), (1, 100), (2, 120)], HandOver(3, Reason::Priority)),
            ([(1, 1), (1, 1), (2, 8)], Measure),
        ] {
            assert_eq!(advice(&mut Policy::default(), voters(&given)).0, expected, "{given:?}");
        }
    }

    #[test]
    fn a_preferred_voter_that_lags_or_is_cut_off_does_not_take_over() {
        for (is_eligible, is_caught_up) in [(false, true), (true, false)] {
            let mut voters = voters(&[(1, 1), (1, 1), (2, 1)]);
            voters.followers[1] = Voter { is_eligible, is_caught_up, ..voters.followers[1] };
            assert_eq!(voters.successor().map(|it| it.id), Some(2));
            assert_eq!(advice(&mut Policy::default(), voters).0, Advice::Stay);
        }
    }

    #[test]
    fn a_voter_that_reaches_fewer_members_than_the_leader_does_not_take_over() {
        for (of_leader, successor) in [(0, 2), (1, 3)] {
            let mut voters = voters(&[(1, 1), (2, 1), (3, 1)]);
            (voters.leader.unreached, voters.followers[1].unreached) = (of_leader, 1);
            let expected = Advice::HandOver(successor, Reason::Priority);
            assert_eq!(advice(&mut Policy::default(), voters).0, expected);
        }
    }

    #[test]
    fn a_preferred_voter_waits_twice_as_long_after_each_loss_of_the_leadership() {
        let mut policy = Policy::default();
        let seconds = [(); 3].map(|()| {
            [3, 1].into_iter().for_each(|leader| policy.note_leader(Instant::now(), leader));
            advice(&mut policy, voters(&[(1, 1), (1, 1), (2, 1)])).1
        });
        assert_eq!(seconds, [4, 8, 16]);
    }

    #[test]
    fn a_voter_that_reaches_more_members_takes_over_even_from_a_chosen_leader() {
        let mut policy = Policy::default();
        for (successor, seconds) in [(3, 3), (2, 3), (3, 4)] {
            let mut voters = Voters { is_pinned: true, ..voters(&[(9, 1), (1, 1), (2, 100)]) };
            voters.leader.unreached = 1;
            let expected = Advice::HandOver(successor, Reason::Reach);
            assert_eq!(advice(&mut policy, voters), (expected, seconds));
            policy.note_failed_transfer(Instant::now(), successor);
        }
    }

    #[test]
    fn only_a_follower_that_can_do_without_the_leader_replaces_it() {
        for (is_eligible, needs_leader, committed, expected) in [
            (true, false, 8, Some(2)),
            (true, false, 9, None),
            (false, false, 8, None),
            (true, true, 8, None),
            (true, true, 7, Some(3)),
        ] {
            let mut voters = voters(&[(1, 1), (1, 1), (1, 1)]);
            voters.followers[0] = Voter { is_eligible, needs_leader, ..voters.followers[0] };
            assert_eq!(voters.replacement(Some(committed)).map(|it| it.id), expected);
        }
    }

    #[test]
    fn distance_is_not_taken_for_a_slow_disk() {
        let mut voters = voters(&[(1, 1), (1, 1), (2, 81)]);
        voters.followers[1].distance = Duration::from_millis(80);
        assert_eq!(advice(&mut Policy::default(), voters).0, Advice::HandOver(3, Reason::Priority));
    }

    #[test]
    fn a_disk_that_is_slow_again_and_again_gets_more_time() {
        let mut policy = Policy::default();
        let seconds = [(); 3].map(|()| advice(&mut policy, voters(&[(1, 100), (1, 1), (1, 1)])).1);
        assert_eq!(seconds, [2, 4, 8]);
    }

    #[test]
    fn slow_syncs_before_an_idle_period_move_nothing() {
        let (mut policy, now) = (Policy::default(), Instant::now());
        let voters = Voters { observed_at: Some(now), ..voters(&[(1, 100), (1, 1), (1, 1)]) };
        assert!((0..20).all(|step| policy.advise(now + step * STEP, &voters) == Advice::Stay));
    }
}
