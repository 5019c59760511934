//! Lineages record which changes a value descends from, so that a proposer whose accept was
//! rejected can find out whether its change took effect.
//!
//! A rejected accept has not necessarily failed: one acceptor may have taken the value, and another
//! proposer may have built on it. Rule 8 forbids applying the command again on a guess. So each
//! change leaves its version and ballot in the value. A proposer that reads the value later can
//! then classify an earlier attempt:
//!
//! - **included**: the value descends from it. It took effect, once.
//! - **excluded**: the value descends from another change with that version, or has not reached
//!   that version. The command can be applied to this value, and then takes effect exactly once.
//! - **forgotten**: too many other proposers have changed the value since, so the fate is unknown.
//!
//! Applying again after *excluded* is safe although a minority may still hold the old attempt.
//! A command is applied only to a value that includes none of its attempts, so every proposed value
//! includes its effect at most once, and only one line of descent is ever chosen.
//!
//! It is enough to keep each proposer's last change. When a proposer builds on its own unsettled
//! attempt, it adopts that attempt's outcome, and records the new change as a further attempt of
//! the same command.

mod encoding;

use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use crate::ballot::Ballot;
use crate::register::annotation::{Annotation, Lease};

/// One change of a register: its version, and the ballot it was made under.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Change {
    /// One more than the version of the value that was changed.
    pub version: u64,
    /// The ballot under which it was proposed.
    pub ballot: Ballot,
}

/// Whether a value descends from an earlier attempt at a change.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Ancestry {
    /// The value descends from the change.
    Included,
    /// The value does not descend from the change.
    Excluded,
    /// The lineage does not reach back that far.
    Forgotten,
}

/// The newest changes that a value descends from.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Lineage {
    /// Changes up to this version may have been dropped from `last_changes`.
    forgotten: u64,
    /// The last change of each proposer, oldest first. Most keys have only one.
    last_changes: SmallVec<Change, 1>,
    /// The action and the TTL of the newest change.
    annotation: Option<Box<Annotation>>,
}

impl Lineage {
    /// How many changes are kept, each from a different proposer or incarnation. If more proposers
    /// write a key after a rejected accept, that accept's fate may become unknown.
    const MAX_CHANGES: usize = 16;

    /// The number of changes that the value descends from.
    pub fn version(&self) -> u64 {
        self.last_changes.last().map_or(self.forgotten, |change| change.version)
    }

    /// The lineage of a value that is changed once more under `ballot`.
    pub fn extended(&self, ballot: Ballot) -> Lineage {
        let (forgotten, last_changes) = (self.forgotten, self.last_changes.clone());
        let mut lineage = Lineage { forgotten, last_changes, annotation: None };
        let version = self.version() + 1;
        lineage.last_changes.retain(|change| !change.ballot.same_author(&ballot));
        // Allocate no spare capacity, because a proposer caches the lineages of many keys.
        lineage.last_changes.reserve_exact(1);
        lineage.last_changes.push(Change { version, ballot });
        if lineage.last_changes.len() > Self::MAX_CHANGES {
            lineage.forgotten = lineage.last_changes.remove(0).version;
        }
        lineage
    }

    /// Sets the annotation of the newest change. An annotation needs feature level 2.
    pub fn annotated(self, annotation: Option<Annotation>) -> Lineage {
        Lineage { annotation: annotation.map(Box::new), ..self }
    }

    /// The annotation of the newest change.
    pub fn annotation(&self) -> Option<Annotation> {
        self.annotation.as_deref().copied()
    }

    /// The time to live that the newest change set.
    pub fn lease(&self) -> Option<Lease> {
        self.annotation.as_ref()?.lease
    }

    /// The newest change, if any is known.
    pub fn last(&self) -> Option<Change> {
        self.last_changes.last().copied()
    }

    /// Whether the value descends from `change`.
    pub fn fate_of(&self, change: Change) -> Ancestry {
        if self.last_changes.contains(&change) {
            Ancestry::Included
        } else if change.version <= self.forgotten {
            Ancestry::Forgotten
        } else {
            Ancestry::Excluded
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ballot(counter: u64, proposer: &str) -> Ballot {
        Ballot { counter, proposer: proposer.parse().unwrap(), ..Ballot::ZERO }
    }

    #[test]
    fn each_proposer_takes_one_entry() {
        let mut lineage = Lineage::default();
        for counter in 1..=1000 {
            lineage = lineage.extended(ballot(counter, &format!("p{}", 1 + counter % 3)));
        }
        assert_eq!((lineage.version(), lineage.last_changes.len()), (1000, 3));
    }

    #[test]
    fn fates_of_changes() {
        let base = Lineage::default().extended(ballot(1, "p1")).extended(ballot(2, "p2"));
        let mine = base.extended(ballot(3, "p1"));
        let change = mine.last().unwrap();
        assert_eq!(mine.fate_of(change), Ancestry::Included);
        assert_eq!(mine.extended(ballot(4, "p2")).fate_of(change), Ancestry::Included);
        assert_eq!(base.fate_of(change), Ancestry::Excluded);
        assert_eq!(base.extended(ballot(4, "p2")).fate_of(change), Ancestry::Excluded);
        let mut turns = base.clone();
        for counter in 4..1000 {
            let author = if counter % 2 == 0 { "p2" } else { "p3" };
            turns = turns.extended(ballot(counter, author));
        }
        assert_eq!(turns.fate_of(change), Ancestry::Excluded, "whatever others do");
        for counter in 0..Lineage::MAX_CHANGES as u64 + 1 {
            turns = turns.extended(ballot(1000 + counter, &format!("q{counter}")));
        }
        assert_eq!(turns.last_changes.len(), Lineage::MAX_CHANGES);
        assert_eq!(turns.fate_of(change), Ancestry::Forgotten);
    }
}
