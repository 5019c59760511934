//! Which members can call which, as far as a replica knows.
//!
//! A leader whose calls arrive need not be one that can be called: its followers
//! hear its heartbeats, but cannot bring it what their clients ask. So each voter
//! probes all the others again and again ([`Call::Probe`](crate::Call::Probe)).
//! That a probe is answered shows whom it can call; the answer says whether it can
//! be called itself. Unlike heartbeats, probes renew no lease.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use tokio::time::Instant;

use super::lag::AppendTimes;
use crate::message::Probed;
use crate::types::Membership;
use identity::ReplicaId;
use util::lock;

/// A member or a link is distant if its shortest round trip takes this long.
pub const DISTANT: Duration = Duration::from_millis(10);

/// What a replica knows of who can call whom.
pub struct Reachability {
    own: ReplicaId,
    /// After so long without an answer a member counts as one that cannot be
    /// called; so long what it answered last counts.
    timeout: Duration,
    others: Mutex<BTreeMap<ReplicaId, Other>>,
}

/// What is known of another member.
#[derive(Default)]
struct Other {
    /// When the first of the probes was sent that it owes an answer to.
    silent_since: Option<Instant>,
    /// When the newest of the probes was sent that it has answered, and what it
    /// said.
    answered: Option<(Instant, Probed)>,
    /// How long the last answer took.
    round_trip: Duration,
    /// How long the two before it took.
    earlier_round_trips: [Duration; 2],
}

/// How a member answers probes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Contact {
    /// For how long it owes an answer, without having given any since.
    pub silence: Duration,
    /// How long its last answer took.
    pub round_trip: Duration,
}

impl Reachability {
    /// Of the members around `own`.
    pub fn new(own: ReplicaId, timeout: Duration) -> Self {
        Reachability { own, timeout, others: Mutex::default() }
    }

    /// A probe goes to a member.
    pub fn note_sent(&self, now: Instant, to: ReplicaId) {
        lock(&self.others).entry(to).or_default().silent_since.get_or_insert(now);
    }

    /// A member has answered the probe that was `sent` then.
    pub fn note_answer(&self, sent: Instant, from: ReplicaId, said: Probed) {
        let mut others = lock(&self.others);
        let other = others.entry(from).or_default();
        other.earlier_round_trips = [other.round_trip, other.earlier_round_trips[0]];
        (other.silent_since, other.round_trip) = (None, sent.elapsed());
        if other.answered.is_none_or(|(newest, _)| newest < sent) {
            other.answered = Some((sent, said));
        }
    }

    /// How long each of the others has owed an answer, and how long the last answer took.
    pub fn contacts(&self, now: Instant) -> BTreeMap<ReplicaId, Contact> {
        let contact = |other: &Other| Contact {
            silence: other.silent_since.map_or(Duration::ZERO, |since| now.duration_since(since)),
            round_trip: other.round_trip,
        };
        lock(&self.others).iter().map(|(id, other)| (*id, contact(other))).collect()
    }

    /// How long the last answered probe to a member took.
    pub fn round_trip(&self, id: ReplicaId) -> Duration {
        lock(&self.others).get(&id).map_or(Duration::ZERO, |other| other.round_trip)
    }

    /// The shortest of the last three round trips to a member, so that load hardly shows in it.
    pub fn distance(&self, id: ReplicaId) -> Duration {
        let shortest =
            |it: &Other| it.earlier_round_trips.into_iter().fold(it.round_trip, Duration::min);
        lock(&self.others).get(&id).map_or(Duration::ZERO, shortest)
    }

    /// The distance within which a majority of these voters answers, if one does.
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

    /// Whether a member owes no answer for much longer than it usually takes.
    pub fn is_responsive(&self, now: Instant, id: ReplicaId) -> bool {
        const MARGIN: Duration = Duration::from_millis(200);
        lock(&self.others).get(&id).is_some_and(|other| {
            other.silent_since.is_none_or(|since| now - since < 2 * other.round_trip + MARGIN)
        })
    }

    /// Whether this replica can call another one, as long as nothing is known to
    /// the contrary.
    pub fn reaches(&self, now: Instant, id: ReplicaId) -> bool {
        let silent_since = lock(&self.others).get(&id).and_then(|other| other.silent_since);
        silent_since.is_none_or(|since| now.duration_since(since) < self.timeout)
    }

    /// Whether a quorum, this replica among it, has answered probes that were sent
    /// no earlier than `since`.
    pub fn reaches_quorum(&self, since: Instant, membership: &Membership) -> bool {
        let others = lock(&self.others);
        let has_answered = |other: &Other| other.answered.is_some_and(|(sent, _)| sent >= since);
        let reached = others.iter().filter(|(_, other)| has_answered(other)).map(|(id, _)| *id);
        is_quorum(&reached.chain([self.own]).collect(), membership)
    }

    /// Whether this replica and a quorum can call one another, as that said lately.
    pub fn is_eligible(&self, now: Instant, membership: &Membership) -> bool {
        let callers = self.said_lately(now, |said| said.reaches_prober);
        is_quorum(&callers.into_iter().chain([self.own]).collect(), membership)
    }

    /// How many other voters have not said lately that they can call this replica.
    pub fn unreached(&self, now: Instant, membership: &Membership) -> u32 {
        let callers = self.said_lately(now, |said| said.reaches_prober);
        membership.voter_ids().filter(|id| *id != self.own && !callers.contains(id)).count() as u32
    }

    /// Who said lately that it cannot call this replica.
    pub fn cut_off(&self, now: Instant) -> BTreeSet<ReplicaId> {
        self.said_lately(now, |said| !said.reaches_prober)
    }

    /// Who said lately that no space is left on its disk.
    pub fn full(&self, now: Instant) -> BTreeSet<ReplicaId> {
        self.said_lately(now, |said| said.is_full)
    }

    /// Whether a quorum has room once those of the `full` members that said lately that they are
    /// full only of garbage have freed it.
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

    /// Who said lately that it is not eligible. Nobody is while a quorum is unreachable, so then
    /// it says nothing about the member.
    pub fn unfit(&self, now: Instant, members: &Membership) -> BTreeSet<ReplicaId> {
        let has_quorum = self.is_eligible(now, members);
        self.said_lately(now, |said| has_quorum && !said.can_lead())
    }

    /// The others that said lately that they and a quorum can call one another.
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

/// Whether these are a majority of each set of voters (§6: joint consensus).
pub fn is_quorum(these: &BTreeSet<ReplicaId>, membership: &Membership) -> bool {
    let is_majority =
        |voters: &BTreeSet<ReplicaId>| these.intersection(voters).count() > voters.len() / 2;
    membership.get_joint_config().iter().all(is_majority)
}

/// So many election times without an answer show that a member cannot be called, and that
/// a disk hangs.
pub const UNREACHED_ELECTIONS: u32 = 4;

/// What a replica knows of its quorum.
pub struct QuorumCheck {
    /// Who can call whom.
    pub reachability: Reachability,
    /// How often another leader was seen.
    pub leader_changes: AtomicU64,
    /// When this leader has appended the entries that some member lacks.
    pub(crate) append_times: Mutex<AppendTimes>,
    is_lost: AtomicBool,
    is_silent: AtomicBool,
    may_campaign: AtomicBool,
}

impl QuorumCheck {
    /// Of the replica `own`, whose election times are `election` at most.
    pub fn new(own: ReplicaId, election: Duration) -> Self {
        QuorumCheck {
            reachability: Reachability::new(own, UNREACHED_ELECTIONS * election),
            leader_changes: AtomicU64::new(0),
            append_times: Mutex::default(),
            is_lost: AtomicBool::new(false),
            is_silent: AtomicBool::new(false),
            may_campaign: AtomicBool::new(true),
        }
    }

    /// Whether this replica was elected, and has heard no quorum for an election
    /// time.
    pub fn is_lost(&self) -> bool {
        self.is_lost.load(Ordering::Relaxed)
    }

    /// Whether what renews followers' leases is withheld.
    pub fn is_silent(&self) -> bool {
        self.is_silent.load(Ordering::Relaxed)
    }

    /// False while this replica leaves the first campaigns to others that are better off.
    pub fn may_campaign(&self) -> bool {
        self.may_campaign.load(Ordering::Relaxed)
    }

    /// Sets [`Self::may_campaign`].
    pub fn allow_campaigns(&self, is_allowed: bool) {
        self.may_campaign.store(is_allowed, Ordering::Relaxed);
    }

    /// Notes whether the quorum is lost and heartbeats are withheld; tells whether it was withheld before.
    pub fn set(&self, is_lost: bool, is_silent: bool) -> bool {
        self.is_lost.store(is_lost, Ordering::Relaxed);
        self.is_silent.swap(is_silent, Ordering::Relaxed)
    }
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

    /// What replica 1 knows when these have just said that they can call it, and
    /// those that they cannot.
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
