//! The rules by which a member whose store may have lost data *resumes*: it returns without a
//! leader's admission, once all voters have reported their logs. No I/O. The [module](super) has
//! the safety argument.
//!
//! Each member's `Report` says why its store is distrusted (`doubt`), if it is. The store may lack
//! its last writes (`Torn`), replace a lost one (`Emptied`), be an older copy (`Stale`), or be
//! unusable (`Damaged`). `term_ends` has the last entry of each recent term in its log, and `life`
//! identifies the run of its process. A *generation* is a store's version counter, which its peers
//! record to detect stale copies.
//!
//! `is_planted!` guards a deliberate bug that only tests can enable. It is false in production.

use identity::{ReplicaId, is_planted};

use crate::types::reports::{DistrustReason, KnownMembership, Position, Report, Reports};

/// A repaired store skips this many generations, since unresponsive members may know later ones.
pub const SKIPPED_GENERATIONS: u64 = 1 << 20;

impl Report {
    /// Whether the member's log has this entry. A purged entry is assumed to match, unless the
    /// store is stale: a store that was rolled back and is still ahead has a history of its own.
    fn may_hold(&self, (term, index): Position) -> bool {
        let Some(end) = self.term_ends.iter().find(|end| index <= end.1) else { return false };
        let is_purged = index < self.term_ends[0].1;
        term == end.0 || (is_purged && term < end.0 && self.doubt != Some(DistrustReason::Stale))
    }
}

/// The term to enter and the log position to reach, for a member that resumes without a leader.
#[derive(Debug, PartialEq, Eq)]
pub struct Resumption {
    pub term: u64,
    /// The end of the most complete log.
    pub floor: Option<Position>,
    /// Whether older copies are needed for a quorum.
    pub is_from_copies: bool,
}

/// Decides whether a member with a torn or stale store may resume. `reports` include its own.
///
/// All voters must have reported. A store is *kept* if it is intact or only torn. A member with
/// such a store resumes if a quorum has lost nothing. Without that quorum, the members resume from
/// their copies, provided that no store is new or corrupt, no log has changed since its process
/// started, and all share one history. A member also follows the others if they have already
/// resumed from copies with it.
pub fn resumption(
    me: ReplicaId,
    member_list: &KnownMembership,
    reports: &Reports,
) -> Result<Resumption, String> {
    // A member that is still starting may turn out to be stale.
    let report = |id: &ReplicaId| reports.get(id).filter(|it| it.takes_part || it.doubt.is_some());
    let voters = member_list.all_voters();
    let silent = Vec::from_iter(voters.iter().filter(|id| report(id).is_none()));
    if !silent.is_empty() {
        let urls =
            silent.iter().map(|id| member_list.urls.get(id).map_or("an unknown URL", |it| it));
        return Err(format!(
            "the members at {} have not responded",
            Vec::from_iter(urls).join(", ")
        ));
    }
    let (own, all) = (&reports[&me], Vec::from_iter(voters.iter().filter_map(report)));
    let is_kept = |it: &Report| matches!(it.doubt, None | Some(DistrustReason::Torn));
    let term = all.iter().map(|it| it.term).max().unwrap_or(0);
    let fullest = all.iter().max_by_key(|it| it.last).unwrap_or(&own);
    let kept_floor = all.iter().filter(|it| is_kept(it)).map(|it| it.last).max().flatten();
    let any = |doubt| all.iter().any(|it| it.doubt == Some(doubt));
    // A quorum of intact stores has lost nothing. A quorum that needs torn stores may have lost
    // entries that survive only in a stale or corrupt store. So it counts only if no other log is
    // more complete than the best kept one, and no store is corrupt, as such a store cannot report
    // its log.
    let has_quorum = member_list.is_quorum(|id| reports[id].doubt.is_none())
        || (member_list.is_quorum(|id| is_kept(&reports[id]))
            && kept_floor == fullest.last
            && !any(DistrustReason::Damaged));
    let from_copies = Resumption { term, floor: fullest.last, is_from_copies: true };
    let why = if has_quorum && is_kept(own) {
        return Ok(Resumption { term, floor: kept_floor, is_from_copies: false });
    } else if all.iter().any(|it| it.resumed_with.contains(&own.life)) {
        return Ok(from_copies);
    } else if has_quorum {
        // This store is stale, and the others need no copy. Their leader will have it replaced.
        "the other members have no leader yet"
    } else if any(DistrustReason::Emptied) || any(DistrustReason::Damaged) {
        "no majority of the members is intact"
    } else if all.iter().any(|it| it.has_served) {
        "most members run on older copies; to go on from the most complete one, restart all members"
    } else if !all.iter().filter_map(|it| it.applied).all(|it| fullest.may_hold(it)) {
        "the members' copies do not share one history"
    } else {
        return Ok(from_copies);
    };
    Err(why.into())
}

/// Whether a stale member, whose generation has this `count`, may lose entries by resuming. It may
/// unless the most complete log holds the member's last entry, and therefore all earlier ones.
///
/// If a copy has run in the member's place, the cluster may have continued without the member's
/// last entries. In that case, entries that the most complete log lacks are not presumed purged.
pub fn would_overwrite(me: ReplicaId, count: u64, reports: &Reports) -> bool {
    let own = &reports[&me];
    let fullest = reports.values().max_by_key(|it| it.last).unwrap_or(own);
    // Only a repair skips this many generations, so another store has run as this member. The test
    // requires only half of the skip, because the repair may have started from below `count`.
    let is_replaced = reports.values().any(|it| it.known_count >= count + SKIPPED_GENERATIONS / 2);
    let is_held = |last: Position| {
        let has_term = fullest.term_ends.iter().any(|end| end.0 == last.0);
        fullest.may_hold(last) && (has_term || !is_replaced)
    };
    own.doubt == Some(DistrustReason::Stale)
        && own.last != fullest.last
        && !own.last.is_none_or(is_held)
        && !is_planted!(ResumesOverOwnEntries)
}

#[cfg(test)]
mod tests {
    use super::DistrustReason::{Damaged, Emptied, Stale, Torn};
    use super::*;

    fn member_list() -> KnownMembership {
        KnownMembership { voters: vec![[1, 2, 3].into()], ..KnownMembership::default() }
    }

    /// Member `n` has a log up to entry `n`.
    fn reports(doubts: &[Option<DistrustReason>]) -> Reports {
        let report = |(id, doubt): (u64, &Option<DistrustReason>)| {
            let (takes_part, last) = (doubt.is_none(), Some((1, id)));
            (
                id,
                Report {
                    doubt: *doubt,
                    takes_part,
                    life: id,
                    last,
                    applied: last,
                    term_ends: vec![(0, 0), (1, id)],
                    ..Report::default()
                },
            )
        };
        (1..).zip(doubts).map(report).collect()
    }

    #[test]
    fn a_member_resumes_only_when_all_respond_and_nothing_better_can_come() {
        let resumed = |reports: &Reports| {
            resumption(1, &member_list(), reports)
                .map(|it| (it.floor.unwrap().1, it.is_from_copies))
        };
        for (doubts, expected) in [
            (&[Some(Torn), None][..], Err("not responded")),
            (&[Some(Torn), Some(Torn), Some(Torn)], Ok((3, false))),
            (&[Some(Torn), None, Some(Damaged)], Err("no majority")),
            (&[Some(Torn), Some(Emptied), None], Ok((3, false))),
            (&[Some(Torn), None, Some(Emptied)], Err("no majority")),
            (&[Some(Torn), None, Some(Stale)], Ok((3, true))),
            (&[Some(Torn), Some(Damaged), Some(Damaged)], Err("no majority")),
            (&[Some(Stale), None, None], Err("no leader yet")),
            (&[Some(Stale), Some(Stale), None], Ok((3, true))),
            (&[Some(Stale), Some(Damaged), None], Err("no majority")),
        ] {
            match (resumed(&reports(doubts)), expected) {
                (Err(why), Err(expected)) => assert!(why.contains(expected), "{doubts:?}: {why}"),
                (found, expected) => assert_eq!(found.ok(), expected.ok(), "{doubts:?}"),
            }
        }
        let changed = |change: fn(&mut Report)| {
            let mut reports = reports(&[Some(Stale), Some(Stale), None]);
            change(reports.get_mut(&3).unwrap());
            resumed(&reports)
        };
        assert!(changed(|it| it.takes_part = false).unwrap_err().contains("not responded"));
        assert!(changed(|it| it.has_served = true).unwrap_err().contains("restart all"));
        let forked =
            |it: &mut Report| (it.last, it.term_ends) = (Some((2, 9)), vec![(1, 1), (2, 9)]);
        let purged =
            |it: &mut Report| (it.last, it.term_ends) = (Some((2, 9)), vec![(2, 5), (2, 9)]);
        assert!(changed(purged).is_ok());
        let stale = |it: &mut Report| {
            (it.doubt, it.last, it.term_ends) = (Some(Stale), Some((2, 9)), vec![(2, 5), (2, 9)]);
        };
        assert!(changed(stale).unwrap_err().contains("one history"));
        assert!(changed(forked).unwrap_err().contains("one history"));
        assert!(changed(|it| (it.has_served, it.resumed_with) = (true, [1].into())).is_ok());
    }
}
