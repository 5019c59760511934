//! Decides which member has the *turn*: the leader's permission to begin a [repair](crate::repair),
//! in which a member that may have lost data gets it back from the leader. No I/O and no clock.
//!
//! 1. **The member needs it.** The leader asks the member at its registered URL. The process that
//!    responds there must distrust its own store, and have the nonce that is admitted. So a process
//!    elsewhere cannot displace a member.
//! 2. **One member at a time.** A member whose scrub has found corruption still serves. It needs
//!    the turn to leave, and gets it only while the others are a quorum and none is being repaired.
//! 3. **The source is verified.** A repair reads all the leader's data, and corruption there would
//!    take a second member out. So the leader first completes a scrub that began after the request.
//!    If that finds corruption, it hands over.
//!
//! A *scrub* checks all checksums of a store. A member that may only lack its last writes (a torn
//! tail) keeps its store, so only the first rule applies to it.
//!
//! A *nonce* is a store's random ID. A member's `Report` has its *doubt*, the reason why it
//! distrusts its store. The doubt `Emptied` means that a new store replaces a lost one.
//!
//! `is_planted!` guards a deliberate bug that only tests can enable. It is false in production.

use std::collections::BTreeMap;
use std::time::Duration;

use identity::{ReplicaId, is_planted};

use crate::types::reports::{DistrustReason, KnownMembership, Report, Reports};

/// How long a non-serving member keeps its repair permission without asking again or fetching data.
const FENCED_TURN: Duration = Duration::from_secs(2);
/// How long a corrupt member that still serves keeps that permission: it has to restart first.
const LEAVING_TURN: Duration = Duration::from_secs(30);
/// How long the result of a scrub stays valid.
const VERIFIED_FOR: Duration = Duration::from_secs(60);

/// Why the leader does not permit a member to begin its repair.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Denial {
    #[error("the leader does not reach it at its registered peer URL")]
    NotAtItsUrl,
    #[error("the process at its registered peer URL has an intact store")]
    Intact,
    #[error("the other members are not a quorum")]
    Needed,
    #[error("member {0} is being repaired first")]
    Taken(ReplicaId),
    #[error("the leader is verifying its own store")]
    Verifying,
    #[error("the leader's own store is damaged")]
    SourceDamaged,
}

/// The scrubs of a replica's own store. Times count from the start of the replica.
#[derive(Default)]
pub struct Scrubs {
    has_found_damage: bool,
    is_running: bool,
    /// The number of scrubs that have begun.
    begun: u64,
    /// The number of the latest finished scrub, and when it finished.
    ended: (u64, Duration),
    /// The number of the scrub that each member waits for.
    wanted: BTreeMap<ReplicaId, u64>,
}

impl Scrubs {
    pub(crate) fn note(&mut self, now: Duration, is_running: bool, has_found_damage: bool) {
        (self.is_running, self.has_found_damage) = (is_running, has_found_damage);
        match is_running {
            true => self.begun += 1,
            false => self.ended = (self.begun, now),
        }
    }

    /// Records that a member needs a new scrub.
    pub fn request(&mut self, member: ReplicaId) {
        self.wanted.insert(member, self.begun + 1);
    }

    /// Forgets a member's request, so that its next repair needs another scrub.
    pub(crate) fn forget(&mut self, member: ReplicaId) {
        self.wanted.remove(&member);
    }

    pub(crate) fn is_due(&self) -> bool {
        !self.is_running && self.wanted.values().any(|number| *number > self.begun)
    }

    /// Whether a scrub has found corruption, or may be about to.
    pub(crate) fn is_suspect(&self) -> bool {
        self.has_found_damage || self.is_running || self.is_due()
    }

    /// Whether a scrub has found corruption.
    pub(crate) fn has_found_damage(&self) -> bool {
        self.has_found_damage
    }

    /// Rule 3: succeeds if the scrub that `member` waits for has recently ended without finding
    /// corruption. Requests a scrub if there is none, or if its result is too old.
    fn verify_for(&mut self, member: ReplicaId, now: Duration) -> Result<(), Denial> {
        let (ended, ended_at) = self.ended;
        match self.wanted.get(&member) {
            // Scrubs are numbered from 1, and the one that the member waits for has not ended yet.
            Some(number) if *number > ended => {}
            Some(_) if now.saturating_sub(ended_at) < VERIFIED_FOR => {
                return if self.has_found_damage { Err(Denial::SourceDamaged) } else { Ok(()) };
            }
            _ => self.request(member),
        }
        Err(Denial::Verifying)
    }
}

/// The one member that currently has permission to be repaired, and when that expires.
#[derive(Default)]
pub struct RepairPermit(Option<(ReplicaId, Duration)>);

impl RepairPermit {
    /// Grants or extends a member's permission to be repaired, if this file's three rules allow it.
    /// `reports` come from the members' registered URLs. For an admission, the caller has checked
    /// the nonce.
    pub fn request(
        &mut self,
        member: ReplicaId,
        now: Duration,
        (member_list, reports): (&KnownMembership, &Reports),
        scrubs: &mut Scrubs,
    ) -> Result<(), Denial> {
        let report = reports.get(&member).ok_or(Denial::NotAtItsUrl)?;
        // A member is *leaving* if it still serves, but its scrub suspects corruption.
        let is_leaving = match report.doubt {
            Some(DistrustReason::Torn) => return Ok(()),
            None if !report.is_suspect => return Err(Denial::Intact),
            doubt => doubt.is_none(),
        };
        let serves = |id: &ReplicaId| reports.get(id).is_some_and(|other| other.takes_part);
        if is_leaving && !member_list.is_quorum(|id| *id != member && serves(id)) {
            return Err(Denial::Needed);
        }
        // A leaving member still counts towards quorums, so it waits for every member in doubt. Two
        // members in doubt must not wait for each other, so such a member waits only for a repair
        // in progress: a new store that has been admitted and is catching up. Both kinds also wait
        // for the `holder` of the turn, until its turn expires or it reports an intact store.
        let comes_first = |other: &Report| match is_leaving {
            true => other.doubt.is_some(),
            false => other.doubt == Some(DistrustReason::Emptied) && other.takes_part,
        };
        let is_done = |id| reports.get(&id).is_some_and(Report::is_intact);
        let holder = self.0.filter(|(id, until)| now < *until && !is_done(*id)).map(|(id, _)| id);
        let ahead = reports.iter().filter(|(_, other)| comes_first(other)).map(|(id, _)| *id);
        if let Some(other) = ahead.chain(holder).find(|id| *id != member)
            && !is_planted!(RepairsTwoAtOnce)
        {
            return Err(Denial::Taken(other));
        }
        if !is_planted!(CopiesUnverifiedStore) {
            scrubs.verify_for(member, now)?;
        }
        self.0 = Some((member, now + if is_leaving { LEAVING_TURN } else { FENCED_TURN }));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_of_two_damaged_followers_leaves_after_a_scrub_of_the_leader() {
        let member_list =
            KnownMembership { voters: vec![[1, 2, 3].into()], ..KnownMembership::default() };
        let serving = |is_suspect| Report { takes_part: true, is_suspect, ..Report::default() };
        let mut reports =
            Reports::from([(1, serving(false)), (2, serving(true)), (3, serving(true))]);
        let (mut turn, mut scrubs, now) =
            (RepairPermit::default(), Scrubs::default(), Duration::ZERO);
        // The leader scrubs between two requests.
        let mut request = |member, reports: &Reports| {
            let given = turn.request(member, now, (&member_list, reports), &mut scrubs);
            if scrubs.is_due() {
                scrubs.note(now, true, false);
                scrubs.note(now, false, false);
            }
            given
        };
        assert_eq!(request(4, &reports), Err(Denial::NotAtItsUrl));
        assert_eq!(request(2, &reports), Err(Denial::Verifying));
        assert_eq!(request(3, &reports), Err(Denial::Verifying));
        assert_eq!(request(2, &reports), Ok(()));
        assert_eq!(request(3, &reports), Err(Denial::Taken(2)));
        reports.remove(&2);
        assert_eq!(request(3, &reports), Err(Denial::Needed));
        reports.insert(2, serving(false));
        assert_eq!(request(2, &reports), Err(Denial::Intact));
        assert_eq!(request(3, &reports), Ok(()));
    }
}
