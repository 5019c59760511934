//! What a replica withholds while its store is in doubt.

use std::collections::BTreeSet;

use tokio::time::Instant;

use super::doubt::{Comparison, Doubt, Position, Roster};
use identity::ReplicaId;

/// What the process must do for a replica that has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Remedy {
    /// Start again on a stand-in, as with a damaged store.
    Distrust,
    /// A quorum of the others is intact: set the store aside, and start on a new one.
    SetAside,
}

/// A replica's part in repairs.
#[derive(Default)]
pub struct Fence {
    pub doubt: Option<Doubt>,
    /// Once it is admitted or has resumed: how far its log must reach before the doubt ends.
    pub floor: Option<Option<Position>>,
    /// Who has found it stale.
    pub why_stale: String,
    pub is_scrubbing: bool,
    pub has_found_damage: bool,
    /// Whether another member has asked for a scrub that has not begun.
    pub is_scrub_wanted: bool,
    /// The life of the leader that it has asked for one.
    pub asked_to_scrub: Option<u64>,
    /// When it last tried to hand over leadership because of damage.
    pub handed_over_at: Option<Instant>,
    /// The entry that admitted its store in place of another.
    pub admission: Option<Position>,
    /// Whether that has happened since the process last asked.
    pub is_newly_admitted: bool,
    pub remedy: Option<Remedy>,
    /// The newest members that others have reported.
    pub roster: Roster,
    pub resumed_with: BTreeSet<u64>,
    /// Where its log ended when the process started.
    pub first_last: Option<Position>,
    /// Whom it has given the turn last as the leader, and when.
    pub admitted: Option<(ReplicaId, Instant)>,
    /// The index of its latest digest, and that digest.
    pub digest: Option<(u64, u64)>,
    /// The index of the latest comparison that had a result, and that result.
    pub compared: Option<(u64, Comparison)>,
}

impl Fence {
    /// Whether it may vote for a candidate whose log ends there.
    pub fn may_vote(&self, last: Option<Position>) -> bool {
        match self.doubt {
            None => true,
            Some(Doubt::Torn) => self.floor.is_some_and(|floor| last >= floor),
            Some(_) => false,
        }
    }

    /// Whether it has forgotten what the others have announced.
    pub fn knows_nothing(&self) -> bool {
        matches!(self.doubt, Some(Doubt::Emptied | Doubt::Damaged)) && self.floor.is_none()
    }
}
