//! The rules that detect a fork: members that have applied different entries at one index. No I/O
//! and no clock; [`divergence`](crate::repair::divergence) collects the members' reports.
//!
//! Raft assumes that no member forgets. A restore of all members from *copies* of their data
//! directories breaks that. A store's *generation*, a counter that the other members record,
//! exposes most old copies, but does not distinguish copies that were taken within a second. A
//! majority may then start without entries that another copy has applied. Four rules cover this:
//!
//! 1. **The most complete copy leads if it is there.** For a while after its start, a member
//!    elects nobody whose log ends before an entry that a peer has applied. In plain Raft such a
//!    candidate cannot win anyway.
//! 2. **No term is used twice.** If a quorum responds, all of it has just started, and a voter is
//!    absent or in a later term, the first candidate skips a random number of terms. So does a
//!    member that resumes from copies. Thus different entries have different positions.
//! 3. **A fork serves nothing.** A member takes nothing from a leader, not even a read index, whose
//!    position contradicts its own applied entry. A peer with another history does not count
//!    towards the quorum that acknowledges its start.
//! 4. **Only a majority stops a member.** It stops once a quorum has applied entries that
//!    contradict its own. Applied entries are committed, so plain Raft never has such a pair. But a
//!    member that has served since its start is not a copy, so it needs no quorum to
//!    [declare](may_refute) an older copy stale.
//!
//! A member that has bootstrapped on an empty directory while all others were down may learn later
//! that it belonged to a cluster. It then stops permanently, and deletes nothing. A few stray
//! members must not stop a healthy cluster, so [`is_second_cluster`] demands strong evidence.
//!
//! A `Position` is an entry's `(term, index)`. A `Report` is a member's description of its store
//! and its Raft log. A member *has served* if its log has changed since its process started. A
//! *nonce* is a store's random ID.

use std::collections::BTreeMap;

use identity::{ClusterId, Nonce, ReplicaId};

use crate::message::Identity;
use crate::state_machine::state::Members;
use crate::types::reports::{KnownMembership, Position, Report, Reports};

/// The fewest terms that rule 2 skips, and the range of the random part.
const SKIPPED_TERMS: u64 = 1000;

/// Returns a term above `highest` that no lost history is likely to have used. `run_id` is the
/// random ID of this run of the process.
pub fn unused_term(highest: u64, run_id: u64) -> u64 {
    highest.saturating_add(SKIPPED_TERMS + run_id % SKIPPED_TERMS)
}

/// Whether no log can contain both entries. Terms never decrease within a log, so the entry with
/// the lower term (`earlier`) would need to have the lower index too.
fn excludes(one: Position, other: Position) -> bool {
    let (earlier, later) = (one.min(other), one.max(other));
    earlier.0 < later.0 && earlier.1 >= later.1
}

/// Whether a leader's `entry` contradicts the `applied` entry at or after its index. The sender may
/// merely be a deposed leader, so this is a reason to reject the entry, but not to stop.
pub fn overwrites(entry: Position, applied: Position) -> bool {
    excludes(entry, applied) && entry.1 <= applied.1
}

/// Whether two members have applied different entries at one index.
pub fn contradicts(one: &Report, other: &Report) -> bool {
    let Some((first, second)) = one.applied.zip(other.applied) else { return false };
    // Take the lower of the two applied entries, and look up the term of its index in the log of
    // the member that is `ahead`. `term_ends` lists the oldest entry whose term is known, and then
    // the last entry of each recent term. So the first element at or after the index has its term.
    // For an index before that list, the term is unknown, and only `excludes` can show a conflict.
    let ((term, index), ahead) = if first < second { (first, other) } else { (second, one) };
    let is_purged = ahead.term_ends.first().is_none_or(|oldest| index < oldest.1);
    let end = ahead.term_ends.iter().find(|end| !is_purged && index <= end.1);
    excludes(first, second) || end.is_some_and(|end| end.0 != term)
}

/// Whether the member that sent `witness` may declare the `other` member's store stale. If their
/// histories conflict, the witness's log must have changed since its start. Otherwise the witness
/// may itself be a fork, which knows generations that the cluster has abandoned.
pub fn may_refute(witness: &Report, other: &Report) -> bool {
    witness.has_served || !contradicts(witness, other)
}

/// Whether a quorum contradicts this member (rule 4). `reports` include the member's own.
pub fn is_forked(me: ReplicaId, member_list: &KnownMembership, reports: &Reports) -> bool {
    // A member that doubts its own store does not count.
    let objects = |other: &Report| other.doubt.is_none() && contradicts(&reports[&me], other);
    member_list.is_quorum(|id| *id != me && reports.get(id).is_some_and(objects))
}

/// The constraints that rules 1 and 2 put on the elections after a member's start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FirstElection {
    /// The log of a candidate must not end before this position.
    pub floor: Option<Position>,
    /// The term that the member enters before it campaigns, unless it has had a leader by then.
    pub term: Option<u64>,
}

impl FirstElection {
    pub fn new(me: ReplicaId, member_list: &KnownMembership, reports: &Reports) -> FirstElection {
        let own = &reports[&me];
        let agreeing = reports.values().filter(|other| !contradicts(own, other));
        let floor = agreeing.filter_map(|other| other.applied).max();
        let highest = reports.values().map(|other| other.term).fold(own.term, u64::max);
        // A cold start: this member is not new, a quorum responds, and all responders have just
        // started.
        let is_cold_start = own.term > 0
            && member_list.is_quorum(|id| reports.contains_key(id))
            && reports.values().all(|other| !other.has_served);
        // Rule 2: an absent voter may have used any of the next terms, and a later term shows that
        // this member's copy has missed some.
        let has_all = member_list.all_voters().iter().all(|id| reports.contains_key(id));
        let skips = is_cold_start && (!has_all || highest > own.term);
        let term = unused_term(highest, own.life);
        FirstElection { floor, term: skips.then_some(term) }
    }
}

/// Whether a member has bootstrapped its present cluster although it belongs to cluster `other`.
/// `voters` holds the responses of that cluster's voters.
///
/// A witness is a voter that knows the member by an earlier store, and has never been in the
/// present cluster. The witnesses must be at least half of `voters`, which includes the member, so
/// that with it they are a majority of `other`. They must also be at least as many as the present
/// cluster has voters, so that a smaller group cannot stop a larger cluster.
pub fn is_second_cluster(
    (me, nonce, present): (ReplicaId, Nonce, &Members),
    other: ClusterId,
    voters: &BTreeMap<ReplicaId, Option<Identity>>,
) -> bool {
    let is_witness = |(id, identity): &(&ReplicaId, &Option<Identity>)| {
        let identity = identity.as_ref().filter(|identity| identity.cluster == Some(other));
        let known = identity.and_then(|identity| identity.nonces.get(&me));
        known.is_some_and(|known| *known != nonce)
            && present.url(**id).is_none()
            && !present.retired.contains(id)
    };
    let (witnesses, own) =
        (voters.iter().filter(is_witness).count(), present.membership.voter_ids().count());
    own > 0 && witnesses >= own && 2 * witnesses >= voters.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A member that has applied its whole log.
    fn report(term_ends: &[Position]) -> Report {
        let applied = term_ends.last().copied();
        Report {
            applied,
            term: applied.unwrap().0,
            term_ends: term_ends.into(),
            ..Report::default()
        }
    }

    #[test]
    fn only_a_witness_that_has_served_refutes_another_history() {
        let (started, other) = (report(&[(0, 0), (2, 8), (3, 9)]), report(&[(0, 0), (2, 10)]));
        assert!(may_refute(&started, &report(&[(0, 0), (2, 8)])));
        assert!(!may_refute(&started, &other));
        assert!(may_refute(&Report { has_served: true, ..started }, &other));
    }

    #[test]
    fn histories_contradict_only_where_both_are_known() {
        let own = report(&[(0, 0), (2, 10)]);
        for (other, expected) in [
            (&[(0, 0), (2, 8)][..], false),
            (&[(0, 0), (2, 10), (3, 11)], false),
            (&[(3, 11), (3, 20)], false),
            (&[(0, 0), (2, 8), (3, 9)], true),
            (&[(0, 0), (2, 8), (3, 20)], true),
            (&[(3, 10), (3, 20)], true),
            (&[(0, 0), (1, 5)], true),
        ] {
            let found = [contradicts(&own, &report(other)), contradicts(&report(other), &own)];
            assert_eq!(found, [expected; 2], "{other:?}");
        }
    }

    #[test]
    fn terms_are_skipped_only_in_a_cold_start_that_may_repeat_one() {
        let member_list =
            KnownMembership { voters: vec![[1, 2, 3].into()], ..KnownMembership::default() };
        let same = || report(&[(0, 0), (2, 10)]);
        for (others, expected) in [
            (vec![same(), same()], None),
            (vec![Report { has_served: true, ..same() }], None),
            (vec![], None),
            (vec![same()], Some(1002)),
            (vec![same(), Report { term: 3, ..same() }], Some(1003)),
        ] {
            let reports = (2..).zip(others).chain([(1, same())]).collect();
            assert_eq!(FirstElection::new(1, &member_list, &reports).term, expected);
        }
    }
}
