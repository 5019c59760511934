//! Store generations, which detect that a member runs on a stale copy of its store.
//!
//! A stale copy lacks writes that may have been acknowledged, so the member must not vote with it.
//! Only the other members can detect this. Each store has a **generation**: a count and a random
//! tag. Opening the store increments the count and picks a new tag, and the other members record
//! both before the store serves. A stale copy continues from an old count. So it reports either a
//! lower count than they have recorded, or the same count with another tag, and they reject it.
//!
//! If the store never served in its generation, reopening it keeps the count. Otherwise a copy
//! could overtake the recorded count just by being opened often. An acceptor still picks a new tag,
//! because a confirmation of the earlier attempt may be in flight. It also keeps the tags that it
//! has tried for this count, because other members may have recorded one of them.

use serde::{Deserialize, Serialize};

/// A generation of a store.
#[derive(
    Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Serialize, Deserialize,
)]
pub struct Generation {
    /// The generation's number, starting at 1.
    pub count: u64,
    /// A random number that was generated when the generation began.
    pub tag: u64,
}

impl Generation {
    /// The following generation, with this tag.
    pub fn next(self, tag: u64) -> Generation {
        Generation { count: self.count + 1, tag }
    }

    /// Whether a store at this generation has everything that the store had at the generation
    /// `known`. If not, it is a stale copy.
    pub fn continues(self, known: Generation) -> bool {
        self.count > known.count || self == known
    }
}

/// The generation state of an acceptor's store. It is stored as durably as the store's data.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Generations {
    current: Generation,
    /// Whether the store serves in the current generation.
    serves: bool,
    /// The tags of earlier attempts to begin the current generation.
    tried: Vec<u64>,
}

/// A store's report about its generation, for the other members to record.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Claim {
    /// The store's current generation.
    pub generation: Generation,
    /// The tags of earlier attempts to begin this generation. The store never served under them.
    pub tried: Vec<u64>,
}

impl Claim {
    /// The maximum number of tried tags that are kept.
    pub const MAX_TRIED: usize = 256;

    /// Whether the store has everything that it had at the generation `known`, which another member
    /// has recorded. If not, it is a stale copy.
    pub fn continues(&self, known: Generation) -> bool {
        let Claim { generation, tried } = self;
        let is_tried = generation.count == known.count && tried.contains(&known.tag);
        is_tried || generation.continues(known)
    }
}

impl Generations {
    /// The current generation.
    pub fn current(&self) -> Generation {
        self.current
    }

    /// Whether the store may serve. It is false from `open` or `doubt` until `serve`.
    pub fn serves(&self) -> bool {
        self.serves
    }

    /// The report for the other members to record.
    pub fn claim(&self) -> Claim {
        Claim { generation: self.current, tried: self.tried.clone() }
    }

    /// Records that the store was opened. It must not serve until the others record its generation.
    pub fn open(&mut self, tag: u64) {
        if self.serves || self.current.count == 0 {
            self.current.count += 1;
            self.tried.clear();
        } else {
            if self.tried.len() == Claim::MAX_TRIED {
                self.tried.remove(0);
            }
            self.tried.push(self.current.tag);
        }
        (self.current.tag, self.serves) = (tag, false);
    }

    /// Starts serving, once the other members have recorded the current generation.
    ///
    /// The call also begins the next generation. A copy that was taken since `open` has never
    /// served, so it would keep the count and list the recorded tag as tried, and pass
    /// `Claim::continues`. Only a higher count exposes it. So the new generation must be durable
    /// before the store serves, and the others should record it soon.
    pub fn serve(&mut self, tag: u64) {
        self.serves = true;
        self.tried.clear();
        self.mark(tag);
    }

    /// Stops serving, because the member may have been replaced while it was unreachable. The store
    /// begins a new generation, which the others must record before the store serves again. They
    /// can then detect earlier copies as stale.
    pub fn doubt(&mut self) {
        if self.serves {
            self.current.count += 1;
            self.tried.clear();
            self.serves = false;
        }
    }

    /// Begins the next generation while the store serves. Once the others have recorded it, all
    /// earlier copies can be detected.
    pub fn mark(&mut self, tag: u64) {
        self.current = self.current.next(tag);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn opened(mut generations: Generations, tag: u64) -> Generations {
        generations.open(tag);
        generations
    }

    fn serving(generations: Generations, tag: u64) -> Generations {
        let mut generations = opened(generations, tag);
        generations.serve(100 * tag);
        generations
    }

    #[test]
    fn a_store_that_is_opened_again_continues_what_is_known_of_it() {
        let first = serving(Generations::default(), 1);
        assert_eq!(first.current(), Generation { count: 2, tag: 100 });
        let known = first.current();
        assert!(first.claim().continues(known));
        let second = opened(first, 2);
        assert!(!second.serves() && second.claim().continues(known));
        // The store stopped before it served, when only some members had recorded its generation.
        let again = opened(second.clone(), 3);
        assert_eq!(again.current(), Generation { count: 3, tag: 3 });
        assert!(again.claim().continues(known) && again.claim().continues(second.current()));
        let mut serves = serving(again, 4);
        let known = serves.current();
        serves.mark(5);
        assert_eq!(serves.current(), Generation { count: 5, tag: 5 });
        assert!(serves.claim().continues(known));
    }

    #[test]
    fn an_old_copy_does_not_however_often_it_is_opened() {
        let copy = serving(Generations::default(), 1);
        let known = serving(copy.clone(), 2).current();
        let mut old = copy;
        for tag in 10..1000 {
            old = opened(old, tag);
            assert!(!old.claim().continues(known), "{tag}");
        }
        assert_eq!(old.claim().tried.len(), Claim::MAX_TRIED);
    }

    #[test]
    fn a_copy_of_a_store_in_use_is_old_from_the_next_mark_on() {
        let mut store = serving(Generations::default(), 1);
        let copy = store.clone();
        store.mark(2);
        assert!(!opened(copy, 3).claim().continues(store.current()));
    }

    #[test]
    fn a_copy_from_before_a_store_served_is_old() {
        let mut store = opened(serving(Generations::default(), 1), 2);
        let copy = store.clone();
        store.serve(3);
        assert!(!opened(copy, 4).claim().continues(store.current()));
    }
}
