//! Tracks the generation of a replica's store, and the known generations of other members.
//!
//! A store advances to its next [`Generation`] with the first vote or entry after it was opened,
//! then about once a second while more are written, and again when it is reopened after that. The
//! replica announces each generation, and the other members keep the highest. So an older copy of a
//! store is detected as long as some responding member knows a later generation.
//!
//! Reopening a store that has not participated does not advance it. Otherwise restarts would let an
//! older copy overtake the generation that the others know.

use std::collections::BTreeMap;

use identity::ReplicaId;
use identity::generation::Generation;
use serde::{Deserialize, Serialize};

/// The largest plausible jump of a generation's counter: 34,000 years at one generation a second.
const MAX_COUNTS: u64 = 1 << 40;

/// The highest known generation of each member.
pub type KnownGenerations = BTreeMap<ReplicaId, Generation>;

/// The generation of a store as it is saved on disk.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct StoredGeneration {
    /// The store's current generation: a counter, and the random tag of the run that set it.
    pub own: Generation,
    /// Whether this generation has votes or entries. If so, a restart begins the next generation.
    pub took_part: bool,
}

impl StoredGeneration {
    /// Returns the generation after opening the store. `tag` is a random number for this run.
    pub fn open(self, tag: u64) -> StoredGeneration {
        match self.took_part || self.own == Generation::default() {
            true => StoredGeneration { own: self.own.next(tag), took_part: false },
            false => self,
        }
    }
}

/// The generations that a store knows.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ReplicaGenerations {
    /// The store's own generation, which is durable.
    pub own: Generation,
    /// The highest known generation of each other member.
    pub known: KnownGenerations,
    /// Whether the next vote or entry advances the store's own generation. `repair/stale_store.rs`
    /// sets it once a quorum has confirmed the store, and then about once a second.
    pub is_mark_due: bool,
}

impl ReplicaGenerations {
    /// Records generations of other members. Returns whether any was new.
    pub(crate) fn note_all(&mut self, announced: &[(ReplicaId, Generation)]) -> bool {
        announced.iter().fold(false, |is_new, (id, one)| self.note(*id, *one) | is_new)
    }

    /// Records a member's generation unless it is from an older copy. Returns whether it was new.
    fn note(&mut self, member: ReplicaId, announced: Generation) -> bool {
        let is_new = self.is_new(member, announced);
        if is_new {
            self.known.insert(member, announced);
        }
        is_new
    }

    /// Whether `announced` has a higher count than the known generation. A lower count comes from
    /// an older copy, and the same count with another tag from a copy that was opened separately.
    pub(crate) fn is_new(&self, member: ReplicaId, announced: Generation) -> bool {
        let known = self.of(member);
        announced != known && announced.continues(known)
    }

    /// The known generation of a member, or the default if there is none.
    pub fn of(&self, member: ReplicaId) -> Generation {
        self.known.get(&member).copied().unwrap_or_default()
    }

    /// Whether a member could have reached the generation that it announces.
    pub(crate) fn is_plausible(&self, member: ReplicaId, announced: Generation) -> bool {
        announced.count <= self.of(member).count.saturating_add(MAX_COUNTS)
    }

    /// Returns the store's next generation, if one is due. The random tag stays the same until a
    /// restart, because copies of a store can diverge only when they are opened.
    pub(crate) fn next_mark(&mut self) -> Option<StoredGeneration> {
        let is_due = std::mem::take(&mut self.is_mark_due);
        is_due.then(|| StoredGeneration { own: self.own.next(self.own.tag), took_part: true })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn generation(count: u64, tag: u64) -> Generation {
        Generation { count, tag }
    }

    #[test]
    fn what_does_not_continue_what_is_known_changes_nothing() {
        let mut generations = ReplicaGenerations::default();
        let table = [
            ((5, 1), true, (5, 1)),
            ((5, 1), false, (5, 1)),
            // An earlier copy reaches the same count with a different tag.
            ((5, 2), false, (5, 1)),
            ((4, 1), false, (5, 1)),
            ((6, 1), true, (6, 1)),
            ((9, 3), true, (9, 3)),
            ((6, 1), false, (9, 3)),
        ];
        for ((count, tag), is_new, known) in table {
            let announced = generation(count, tag);
            assert_eq!(generations.note(2, announced), is_new, "{announced:?}");
            assert_eq!(generations.of(2), generation(known.0, known.1), "{announced:?}");
        }
        assert_eq!(generations.of(3), Generation::default());
    }

    #[test]
    fn counts_far_above_what_is_known_are_made_up() {
        let mut generations = ReplicaGenerations::default();
        generations.note(2, generation(7, 1));
        for (count, is_plausible) in
            [(7, true), (7 + MAX_COUNTS, true), (8 + MAX_COUNTS, false), (u64::MAX, false)]
        {
            assert_eq!(generations.is_plausible(2, generation(count, 1)), is_plausible, "{count}");
        }
        assert!(!generations.is_plausible(3, generation(1 + MAX_COUNTS, 1)));
    }

    #[test]
    fn a_mark_is_made_once_and_continues_the_last_one() {
        let mut generations =
            ReplicaGenerations { own: generation(3, 8), ..ReplicaGenerations::default() };
        assert_eq!(generations.next_mark(), None);
        generations.is_mark_due = true;
        let marked = generations.next_mark().expect("one is due");
        assert_eq!(marked, StoredGeneration { own: generation(4, 8), took_part: true });
        assert!(marked.own.continues(generations.own));
        assert_eq!(generations.next_mark(), None);
    }

    #[test]
    fn a_store_that_takes_no_part_stays_what_it_is() {
        let new = StoredGeneration::default().open(5);
        assert_eq!(new, StoredGeneration { own: generation(1, 5), took_part: false });
        assert_eq!(new.open(6).open(7), new);
        let marked = StoredGeneration { own: generation(4, 5), took_part: true };
        let opened = marked.open(6);
        assert_eq!(opened, StoredGeneration { own: generation(5, 6), took_part: false });
        // An older copy cannot overtake the known generation by restarting often.
        let known = generation(6, 5);
        assert!(
            (7..99).fold(opened, StoredGeneration::open) == opened && !opened.own.continues(known)
        );
    }
}
