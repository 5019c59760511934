//! The condition of a replica's store, as a state machine. No I/O and no clock.
//!
//! ```text
//!            lost or stale          admitted or resumed             floor reached
//!   Intact ----------------> Fenced --------------------> CatchingUp -------------> Intact
//!                              |
//!                              | a quorum is confirmed without it
//!                              v
//!   any state -------------> Stopped
//!       diverged or rejected
//! ```
//!
//! A *fenced* replica may have lost data, and a `DistrustReason` (its *doubt*) says why. Its store
//! may lack its last writes (`Torn`), replace a lost one (`Emptied`), be an older copy (`Stale`),
//! or be unusable (`Damaged`). Its *floor* is the log position that it must reach to be trusted
//! again.
//!
//! Only an intact replica campaigns. A fenced or stopped one neither votes nor acknowledges
//! entries, and serves no client. `Stopped` is final: the process exits, or applies the [`Remedy`]
//! and starts again in `Fenced`. `Trust` holds the condition, and feeds it the events. The
//! [repair](crate::repair) has the safety argument.
//!
//! `is_planted!` guards a deliberate bug that only tests can enable. It is false in production.

pub mod cause;

use identity::start::Response;
use identity::{ClusterId, is_planted};
use serde::{Deserialize, Serialize};

use self::cause::Cause;
use crate::types::reports::{DistrustReason, Position, SelfRepair};

/// The action that the process must take for a replica that has stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Remedy {
    /// Stop using the store, and restart on an in-memory placeholder, as with a corrupt store.
    Distrust,
    /// A quorum of the others is intact: set the store aside, and start on a new one.
    SetAside,
}

impl Remedy {
    /// Converts the remedy to the input of `identity::start::plan`, which decides how the process
    /// restarts. `cluster` is the cluster that the store belongs to.
    pub fn response(self, cluster: Option<ClusterId>) -> Response {
        match self {
            Remedy::Distrust => Response::Diverged,
            Remedy::SetAside if is_planted!(DeletesStaleStores) => Response::QuorumConfirmed(None),
            Remedy::SetAside => Response::QuorumConfirmed(cluster),
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Condition {
    #[default]
    Intact,
    /// The replica waits for a leader to readmit it, or for the reports of all voters.
    Fenced(DistrustReason),
    /// The replica follows a leader until its log reaches `floor`, the position that it must hold
    /// before it may campaign.
    CatchingUp {
        doubt: DistrustReason,
        floor: Option<Position>,
    },
    Stopped {
        cause: Cause,
        remedy: Option<Remedy>,
    },
}

#[derive(Clone, Debug)]
pub enum Event {
    /// The store is new, but a member knows this replica by an earlier store.
    Lost,
    /// No cluster has confirmed the loss, and the member that reported it may have the wrong data.
    LossUnconfirmed,
    /// Another member knows a later generation (version counter) of this replica's store.
    Stale(Cause),
    /// The replica's store contradicts the cluster's history or state.
    Diverged(Cause),
    /// The replica cannot be a member, and only an operator may decide about its data.
    Rejected(Cause),
    /// The leader permits the repair: the others form a quorum, and its own store is verified.
    QuorumConfirmed,
    /// A leader has readmitted the replica, or the reports of all voters let it return without one.
    /// It has durably entered the required term.
    Admitted { doubt: DistrustReason, floor: Option<Position> },
    /// The most complete log of all voters ends here, so the replica need not catch up further.
    FloorLowered(Option<Position>),
    /// The log has reached the floor, so the store is trusted again.
    FloorReached,
}

/// The repair state that a replica's store holds when the process starts.
pub struct InitialCondition {
    pub condition: Condition,
    /// The last entry of the log.
    pub last: Option<Position>,
    /// The log entry that readmitted this member with this store, after it lost an earlier one.
    pub admission: Option<Position>,
}

/// A reason to distrust the store that persists across restarts. Variants are stored by position.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StoredDistrustReason {
    /// The store may lack its last writes.
    Torn,
    /// The store is new, and replaces one that was lost or set aside.
    Emptied,
    /// The cluster was restored from copies, without self-repair. Treated like `Torn`.
    Resumed,
}

impl StoredDistrustReason {
    /// Returns the reason, if any, to distrust a store that has just been opened. `is_torn` says
    /// that it may lack its last writes, which is ignored unless `heeds_tails` is set.
    /// `has_admission` says that the log has the entry with which a leader readmitted this store.
    pub fn at_start(
        stored: Option<StoredDistrustReason>,
        (is_torn, has_admission): (bool, bool),
        heeds_tails: bool,
    ) -> Option<StoredDistrustReason> {
        let doubt = match stored {
            // A readmitted store may hold the last copy of a later entry, so it does not count as
            // new.
            Some(StoredDistrustReason::Emptied) if has_admission => {
                Some(StoredDistrustReason::Torn)
            }
            None if is_torn => Some(StoredDistrustReason::Torn),
            stored => stored,
        };
        // An operator accepts the risk of lost writes by turning self-repair (`heeds_tails`) off.
        doubt.filter(|it| heeds_tails || *it != StoredDistrustReason::Torn)
    }

    pub fn doubt(self) -> DistrustReason {
        if self == StoredDistrustReason::Emptied {
            DistrustReason::Emptied
        } else {
            DistrustReason::Torn
        }
    }
}

impl Condition {
    /// The condition after an event. An outdated event changes nothing.
    pub(crate) fn after(&self, event: Event, policy: SelfRepair) -> Condition {
        use Condition::{CatchingUp, Fenced, Intact, Stopped};
        let stop = |cause, remedy: Option<Remedy>| Stopped {
            cause,
            remedy: remedy.filter(|_| policy == SelfRepair::On),
        };
        match (self, event) {
            (Stopped { .. }, _) => self.clone(),
            (_, Event::Rejected(cause)) => stop(cause, None),
            (_, Event::Diverged(cause)) => stop(cause, Some(Remedy::Distrust)),
            (_, Event::Stale(cause)) if policy == SelfRepair::Off => stop(cause, None),
            // A placeholder or a new store is expected to be behind the recorded generation.
            (Fenced(DistrustReason::Damaged | DistrustReason::Emptied), Event::Stale(_)) => {
                self.clone()
            }
            (_, Event::Stale(_)) => Fenced(DistrustReason::Stale),
            (Intact, Event::Lost) => Fenced(DistrustReason::Emptied),
            (Fenced(DistrustReason::Emptied), Event::LossUnconfirmed) => Intact,
            // A stale or corrupt store is given up. A torn or new one is kept, and awaits
            // `Admitted`.
            (
                Fenced(doubt @ (DistrustReason::Stale | DistrustReason::Damaged)),
                Event::QuorumConfirmed,
            ) => stop(Cause::Untrusted(*doubt), Some(Remedy::SetAside)),
            // A new store stays `Emptied`. A stale one gets here only by resuming, and continues as
            // `Torn`. A placeholder is never admitted.
            (
                Fenced(DistrustReason::Emptied),
                Event::Admitted { doubt: doubt @ DistrustReason::Emptied, floor },
            )
            | (
                Fenced(DistrustReason::Torn | DistrustReason::Stale),
                Event::Admitted { doubt, floor },
            ) => CatchingUp { doubt, floor },
            (
                &CatchingUp { doubt: doubt @ DistrustReason::Torn, floor },
                Event::FloorLowered(last),
            ) => CatchingUp { doubt, floor: floor.min(last) },
            (CatchingUp { .. }, Event::FloorReached) => Intact,
            (
                _,
                Event::Lost
                | Event::LossUnconfirmed
                | Event::QuorumConfirmed
                | Event::Admitted { .. }
                | Event::FloorLowered(_)
                | Event::FloorReached,
            ) => self.clone(),
        }
    }

    /// Why the store is not trusted.
    pub fn doubt(&self) -> Option<DistrustReason> {
        match *self {
            Condition::Intact => None,
            Condition::Fenced(doubt) | Condition::CatchingUp { doubt, .. } => Some(doubt),
            Condition::Stopped { .. } => Some(DistrustReason::Damaged),
        }
    }

    pub(crate) fn may_take_part(&self) -> bool {
        matches!(self, Condition::Intact | Condition::CatchingUp { .. })
    }

    /// Whether the replica may vote for a candidate whose log ends at `last`. A torn store votes
    /// while it catches up, or a cluster in which all stores are torn could elect no leader. It
    /// requires the floor in place of the entries that it may have lost.
    pub(crate) fn may_vote(&self, last: Option<Position>) -> bool {
        match *self {
            Condition::Intact => true,
            Condition::CatchingUp { doubt: DistrustReason::Torn, floor } => last >= floor,
            _ => false,
        }
    }

    /// Whether the replica's records of other members' nonces and generations can be trusted.
    /// A torn or stale store has kept its records, whereas a new one or a placeholder began empty.
    pub(crate) fn is_witness(&self) -> bool {
        self.may_take_part()
            || matches!(self, Condition::Fenced(DistrustReason::Torn | DistrustReason::Stale))
    }
}

#[cfg(test)]
mod tests {
    use super::Condition::{Fenced, Intact, Stopped};
    use super::Event::*;
    use super::SelfRepair::{Copies, Off, On};
    use super::*;

    #[test]
    fn a_store_is_given_up_only_with_self_repair_and_after_a_confirmed_quorum() {
        let (stale, forked) = (|| Stale(Cause::Replaced), || Diverged(Cause::Forked));
        let admitted = || Admitted { doubt: DistrustReason::Emptied, floor: Some((1, 1)) };
        let old = |remedy| Stopped { cause: Cause::Untrusted(DistrustReason::Stale), remedy };
        let fork = |remedy| Stopped { cause: Cause::Forked, remedy };
        for (policy, events, expected) in [
            (On, vec![QuorumConfirmed], Intact),
            (On, vec![Lost, FloorReached], Fenced(DistrustReason::Emptied)),
            (On, vec![Lost, QuorumConfirmed, admitted(), FloorReached], Intact),
            (On, vec![Lost, admitted(), stale(), FloorReached], Fenced(DistrustReason::Stale)),
            (On, vec![stale(), QuorumConfirmed], old(Some(Remedy::SetAside))),
            (Copies, vec![stale(), QuorumConfirmed], old(None)),
            (On, vec![forked(), stale(), admitted()], fork(Some(Remedy::Distrust))),
            (Off, vec![forked()], fork(None)),
            (On, vec![Rejected(Cause::Forked), QuorumConfirmed], fork(None)),
        ] {
            let found = events.iter().fold(Intact, |now, event| now.after(event.clone(), policy));
            assert_eq!(found, expected, "{policy:?}: {events:?}");
        }
    }
}
