//! Tracks which members can call each other, and how long a call takes.
//!
//! Links can fail in one direction: followers may receive a leader's heartbeats, yet be unable to
//! forward their clients' requests to it. So each voter regularly probes all the others
//! ([`Call::Probe`](crate::Call::Probe)). A response shows that the prober can call that member,
//! and says whether the member can call the prober. Unlike heartbeats, probes do not renew the
//! leader's lease. A member's *distance* is the shortest of its recent round-trip times.
//!
//! Each response (`Probed`) also says whether its sender's disk or memory is *full*, and whether
//! the sender is *eligible* to lead. That needs two-way contact with a quorum, which is all that
//! `Reachability::is_eligible` tests. It also needs a working, trusted store that has space or can
//! free some. A member *can lead* if it is eligible and not full.
//!
//! Three tests tolerate different delays of a response. `reaches` allows several election timeouts,
//! and decides whether a member counts as unreachable. `is_responsive` allows two round trips plus
//! 200 ms, and is used to choose the leader's successor. `is_healthy` allows no outstanding probe,
//! and lets an idle cluster probe less often.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::Duration;

use identity::ReplicaId;
use os::lock;
use tokio::time::Instant;

use crate::message::Probed;
use crate::types::Membership;

/// A member or a link is distant if its shortest round trip takes this long.
pub const DISTANT: Duration = Duration::from_millis(10);

/// The results of this replica's probes of the other members.
pub struct Reachability {
    own: ReplicaId,
    /// How long a response stays valid, and how long a member may fail to respond yet be reachable.
    timeout: Duration,
    others: Mutex<BTreeMap<ReplicaId, Other>>,
}

#[derive(Default)]
struct Other {
    /// When the first probe since the member's last response was sent.
    silent_since: Option<Instant>,
    /// The send time of the newest probe that the member responded to, and that response.
    answered: Option<(Instant, Probed)>,
    round_trip: Duration,
    /// The two round-trip times before `round_trip`, newer first.
    earlier_round_trips: [Duration; 2],
}

/// The result of probing a member: how long it has been unresponsive, and its round-trip time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Contact {
    /// The time since the first probe after the member's last response, or zero if none was sent.
    pub silence: Duration,
    /// The round-trip time of the last probe that got a response.
    pub round_trip: Duration,
    /// See `Reachability::distance`.
    pub distance: Duration,
}

impl Other {
    fn distance(&self) -> Duration {
        self.earlier_round_trips.into_iter().fold(self.round_trip, Duration::min)
    }
}

impl Reachability {
    /// Creates an empty record for the replica with the ID `own`.
    pub fn new(own: ReplicaId, timeout: Duration) -> Self {
        Reachability { own, timeout, others: Mutex::default() }
    }

    /// Records that a probe is being sent to a member.
    pub fn note_sent(&self, now: Instant, to: ReplicaId) {
        lock(&self.others).entry(to).or_default().silent_since.get_or_insert(now);
    }

    /// Records a member's response to the probe that was sent at the time `sent`.
    pub fn note_answer(&self, sent: Instant, from: ReplicaId, said: Probed) {
        let mut others = lock(&self.others);
        let other = others.entry(from).or_default();
        other.earlier_round_trips = [other.round_trip, other.earlier_round_trips[0]];
        (other.silent_since, other.round_trip) = (None, sent.elapsed());
        if other.answered.is_none_or(|(newest, _)| newest < sent) {
            other.answered = Some((sent, said));
        }
    }

    /// For each probed member, how long it has been unresponsive, and its last round-trip time.
    pub fn contacts(&self, now: Instant) -> BTreeMap<ReplicaId, Contact> {
        let contact = |other: &Other| Contact {
            silence: other.silent_since.map_or(Duration::ZERO, |since| now.duration_since(since)),
            round_trip: other.round_trip,
            distance: other.distance(),
        };
        lock(&self.others).iter().map(|(id, other)| (*id, contact(other))).collect()
    }

    /// The round-trip time of the last probe that a member responded to, or zero if there is none.
    pub fn round_trip(&self, id: ReplicaId) -> Duration {
        lock(&self.others).get(&id).map_or(Duration::ZERO, |other| other.round_trip)
    }

    /// The shortest of the last three round trips to a member, which load hardly affects. It is
    /// zero until the member has responded three times.
    pub fn distance(&self, id: ReplicaId) -> Duration {
        lock(&self.others).get(&id).map_or(Duration::ZERO, Other::distance)
    }

    /// The round-trip time to the nearest majority of `voters`; `None` if no majority is reachable.
    pub fn quorum_distance(
        &self,
        now: Instant,
        voters: impl Iterator<Item = ReplicaId>,
    ) -> Option<Duration> {
        let distance = |id| if self.reaches(now, id) { self.distance(id) } else { Duration::MAX };
        let mut distances = Vec::from_iter(voters.map(distance));
        distances.sort_unstable();
        distances.get(distances.len() / 2).copied().filter(|it| *it < Duration::MAX)
    }

    /// Whether a member answered its last probe and reported no problem.
    pub fn is_healthy(&self, id: ReplicaId) -> bool {
        lock(&self.others).get(&id).is_some_and(|other| {
            other.silent_since.is_none()
                && other.answered.is_some_and(|(_, said)| said.can_lead() && said.reaches_prober)
        })
    }

    /// Whether a member has been probed, and no response is overdue by much more than a round trip.
    pub fn is_responsive(&self, now: Instant, id: ReplicaId) -> bool {
        const MARGIN: Duration = Duration::from_millis(200);
        lock(&self.others).get(&id).is_some_and(|other| {
            other.silent_since.is_none_or(|since| now - since < 2 * other.round_trip + MARGIN)
        })
    }

    /// Whether this replica can call a member. True unless its probes have failed for `timeout`.
    pub fn reaches(&self, now: Instant, id: ReplicaId) -> bool {
        let silent_since = lock(&self.others).get(&id).and_then(|other| other.silent_since);
        silent_since.is_none_or(|since| now.duration_since(since) < self.timeout)
    }

    /// Whether this replica and the responders to probes sent at or after `since` form a quorum.
    pub fn reaches_quorum(&self, since: Instant, membership: &Membership) -> bool {
        let others = lock(&self.others);
        let has_answered = |other: &Other| other.answered.is_some_and(|(sent, _)| sent >= since);
        let reached = others.iter().filter(|(_, other)| has_answered(other)).map(|(id, _)| *id);
        is_quorum(&reached.chain([self.own]).collect(), membership)
    }

    /// Whether this replica has two-way contact with a quorum, according to recent responses.
    pub fn is_eligible(&self, now: Instant, membership: &Membership) -> bool {
        let callers = self.said_lately(now, |said| said.reaches_prober);
        is_quorum(&callers.into_iter().chain([self.own]).collect(), membership)
    }

    /// How many other voters have not recently reported that they can call this replica.
    pub fn unreached(&self, now: Instant, membership: &Membership) -> u32 {
        let callers = self.said_lately(now, |said| said.reaches_prober);
        membership.voter_ids().filter(|id| *id != self.own && !callers.contains(id)).count() as u32
    }

    /// The members that recently reported that they cannot call this replica.
    pub fn cut_off(&self, now: Instant) -> BTreeSet<ReplicaId> {
        self.said_lately(now, |said| !said.reaches_prober)
    }

    /// The members that recently reported that their disk or memory is full.
    pub fn full(&self, now: Instant) -> BTreeSet<ReplicaId> {
        self.said_lately(now, |said| said.is_full)
    }

    /// Whether a quorum of reachable voters has free disk and memory, or soon will. A member in
    /// `full` counts if it reported being full yet eligible, which means that it can free space.
    pub fn has_quorum_after_freeing(
        &self,
        now: Instant,
        full: &BTreeSet<ReplicaId>,
        membership: &Membership,
    ) -> bool {
        let lasting = full - &self.said_lately(now, |said| said.is_full && said.is_eligible);
        let has_room = |id: &ReplicaId| !lasting.contains(id) && self.reaches(now, *id);
        is_quorum(&membership.voter_ids().filter(has_room).collect(), membership)
    }

    /// The members that recently reported that they cannot lead. It is empty while this replica
    /// lacks a quorum, because without a quorum every member reports that.
    pub fn unfit(&self, now: Instant, members: &Membership) -> BTreeSet<ReplicaId> {
        let has_quorum = self.is_eligible(now, members);
        self.said_lately(now, |said| has_quorum && !said.can_lead())
    }

    /// The other members that recently reported that they can lead: they are eligible and not full.
    pub fn eligible(&self, now: Instant) -> BTreeSet<ReplicaId> {
        self.said_lately(now, Probed::can_lead)
    }

    fn said_lately(&self, now: Instant, what: impl Fn(Probed) -> bool) -> BTreeSet<ReplicaId> {
        let has_said = |other: &Other| {
            let answered = other.answered;
            answered
                .is_some_and(|(sent, said)| now.duration_since(sent) < self.timeout && what(said))
        };
        let others = lock(&self.others);
        others.iter().filter(|(_, other)| has_said(other)).map(|(id, _)| *id).collect()
    }
}

/// Whether `these` include a majority of each set of voters (§6: joint consensus).
pub fn is_quorum(these: &BTreeSet<ReplicaId>, membership: &Membership) -> bool {
    let is_majority =
        |voters: &BTreeSet<ReplicaId>| these.intersection(voters).count() > voters.len() / 2;
    membership.get_joint_config().iter().all(is_majority)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Member;

    const TIMEOUT: Duration = Duration::from_secs(1);

    fn membership(configs: &[&[ReplicaId]]) -> Membership {
        let configs: Vec<BTreeSet<ReplicaId>> =
            configs.iter().map(|voters| voters.iter().copied().collect()).collect();
        let ids = configs.iter().flatten().copied();
        let nodes: BTreeMap<ReplicaId, Member> = ids.map(|id| (id, Member::default())).collect();
        Membership::new(configs, nodes).expect("all voters are members")
    }

    /// Replica 1's probe results after `callers` report that they can call it, and `others` not.
    fn known(callers: &[ReplicaId], others: &[ReplicaId]) -> (Reachability, Instant) {
        let (now, reachability) = (Instant::now(), Reachability::new(1, TIMEOUT));
        for (ids, reaches_prober) in [(callers, true), (others, false)] {
            for id in ids {
                let said = Probed { reaches_prober, is_eligible: id % 2 == 0, is_full: false };
                reachability.note_answer(now, *id, said);
            }
        }
        (reachability, now)
    }

    #[test]
    fn a_member_that_is_full_of_garbage_will_have_room_but_cannot_lead() {
        let (now, reachability) = (Instant::now(), Reachability::new(1, TIMEOUT));
        for (id, is_eligible) in [(2, true), (3, false)] {
            reachability.note_answer(
                now,
                id,
                Probed { reaches_prober: true, is_eligible, is_full: true },
            );
        }
        let passes = |at, full: &[ReplicaId]| {
            let full = full.iter().copied().collect();
            reachability.has_quorum_after_freeing(at, &full, &membership(&[&[1, 2, 3]]))
        };
        assert!(passes(now, &[2, 3]));
        assert!(!passes(now, &[1, 2, 3]));
        assert!(!passes(now + TIMEOUT, &[2, 3]));
        assert_eq!(reachability.full(now), [2, 3].into());
        assert!(reachability.eligible(now).is_empty() && !reachability.is_healthy(2));
    }

    #[test]
    fn who_a_quorum_cannot_call_is_not_eligible() {
        type Case<'a> = (&'a [ReplicaId], &'a [ReplicaId], &'a [&'a [ReplicaId]], bool);
        let table: [Case<'_>; 9] = [
            (&[], &[], &[&[1]], true),
            (&[2], &[], &[&[1, 2]], true),
            (&[], &[2], &[&[1, 2]], false),
            (&[2], &[3], &[&[1, 2, 3]], true),
            (&[], &[2, 3], &[&[1, 2, 3]], false),
            (&[2], &[], &[&[1, 2, 3, 4]], false),
            (&[2, 9], &[3], &[&[1, 2, 3, 4, 5]], false),
            // Joint: a majority of each side.
            (&[2], &[], &[&[1, 2, 3], &[4, 5, 6]], false),
            (&[2, 4, 5], &[], &[&[1, 2, 3], &[4, 5, 6]], true),
        ];
        for (callers, others, configs, expected) in table {
            let (reachability, now) = known(callers, others);
            let is_eligible = reachability.is_eligible(now, &membership(configs));
            assert_eq!(is_eligible, expected, "{callers:?} {others:?} of {configs:?}");
        }
    }

    #[test]
    fn what_was_said_counts_for_a_while() {
        let (reachability, now) = known(&[2], &[3, 4]);
        assert_eq!(reachability.cut_off(now), BTreeSet::from([3, 4]));
        assert_eq!(reachability.eligible(now), BTreeSet::from([2, 4]));
        // An answer that comes late does not replace a newer one.
        let late = Probed { reaches_prober: true, is_eligible: true, is_full: false };
        reachability.note_answer(now - TIMEOUT / 2, 3, late);
        assert_eq!(reachability.cut_off(now), BTreeSet::from([3, 4]));
        assert!(reachability.cut_off(now + TIMEOUT).is_empty());
        assert!(reachability.eligible(now + TIMEOUT).is_empty());
    }

    #[test]
    fn who_owes_all_answers_for_a_while_cannot_be_called() {
        let (began, reachability) = (Instant::now(), Reachability::new(1, TIMEOUT));
        reachability.note_sent(began, 2);
        reachability.note_sent(began + TIMEOUT / 2, 2);
        assert!(reachability.reaches(began + TIMEOUT / 2, 2));
        assert!(!reachability.reaches(began + TIMEOUT, 2));
        assert!(reachability.reaches(began + TIMEOUT, 3), "nothing is known of 3");
        let said = Probed { reaches_prober: true, is_eligible: true, is_full: false };
        reachability.note_answer(began + TIMEOUT / 2, 2, said);
        reachability.note_sent(began + TIMEOUT, 2);
        assert!(reachability.reaches(began + TIMEOUT * 3 / 2, 2));
    }

    #[test]
    fn only_new_answers_make_a_quorum() {
        let (reachability, now) = known(&[], &[2]);
        let three = membership(&[&[1, 2, 3]]);
        assert!(reachability.reaches_quorum(now, &three));
        assert!(!reachability.reaches_quorum(now + TIMEOUT / 2, &three));
        assert!(!reachability.reaches_quorum(now, &membership(&[&[1, 2, 3, 4]])));
    }
}
