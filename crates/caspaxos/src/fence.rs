//! Whom an acceptor still serves, and what those whom it turns away must learn.
//!
//! Two things are fenced off, each by a number that only grows:
//!
//! - the **epoch** of a [`Configuration`]. Once enough acceptors have met a
//!   newer one, no quorum of the older one can be had any more (CASPaxos §2.3
//!   demands that every proposer follows each step; one that sleeps is fenced
//!   off instead).
//! - the **age** of deleted registers that were collected (§3.1, step 2.c).
//!   What a proposer of a lower age says may come from a time before the
//!   register was removed, and the register can no longer refuse it.
//!
//! A proposer that is turned away gets the whole fence and is up to date with
//! it: the configuration, and the floor above which new lives of collected
//! keys begin.

use serde::{Deserialize, Serialize};

use super::{Configuration, Epoch, RegisterValue};
use kv::{Key, Record};

/// The number of a collection of deleted registers.
#[derive(
    Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Debug, Serialize, Deserialize,
)]
pub struct Age(pub u64);

impl Age {
    /// That of the next collection, under a configuration of this epoch. It is above all ages
    /// of earlier epochs: an acceptor that has left may have had one that the others never
    /// had.
    pub fn next_in(self, epoch: Epoch) -> Age {
        Age(self.0.max(Age::before(epoch).0).saturating_add(1))
    }

    /// The one before the first of an epoch.
    pub fn before(epoch: Epoch) -> Age {
        Age(epoch.0.saturating_sub(1).saturating_mul(1 << 32))
    }
}

/// What all collected registers lie below: an absent register stands here, so that
/// ballots never go back, nor do the indices of live records. (The index that tells of an
/// absent one may: some acceptors may have its tombstone yet, which stands lower.)
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct TombstoneFloor {
    /// No ballot of a collected register counts higher.
    pub counter: u64,
    /// No collected record has a higher modified index.
    pub index: u64,
}

impl TombstoneFloor {
    /// The least floor that lies below neither.
    pub fn max(self, other: TombstoneFloor) -> TombstoneFloor {
        TombstoneFloor {
            counter: self.counter.max(other.counter),
            index: self.index.max(other.index),
        }
    }

    /// What an absent register stands for.
    pub fn value(self) -> RegisterValue {
        RegisterValue { record: self.record(), ..RegisterValue::default() }
    }

    /// The record of an absent register.
    pub fn record(self) -> Record {
        Record { modified_index: self.index, ..Record::default() }
    }
}

/// Whom an acceptor serves, and what those whom it does not must learn.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct Fence {
    /// The least epoch that is served.
    pub epoch: Epoch,
    /// The configuration of that epoch; none before the acceptor was admitted.
    pub configuration: Option<Configuration>,
    /// The least age that is served.
    pub age: Age,
    /// Where absent registers stand.
    pub floor: TombstoneFloor,
    /// The keys whose collection raised the age.
    pub collected: CollectedKeys,
}

/// The keys of the registers that are collected together, by their hashes, behind the age
/// before that. A proposer with an unsettled attempt on one of them cannot settle it any more.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct CollectedKeys(pub Vec<u64>);

impl CollectedKeys {
    /// The most that are collected together: each fence carries them.
    pub const MAX_KEYS: usize = 256;

    /// These keys, which are collected by a proposer of that age.
    pub fn of<'a>(before: Age, keys: impl Iterator<Item = &'a Key>) -> CollectedKeys {
        CollectedKeys(std::iter::once(before.0).chain(keys.map(hash)).collect())
    }

    /// Whether a proposer of this age has missed no other collection.
    pub fn are_next_after(&self, age: Age) -> bool {
        let before = self.watermark_since().map(|since| since.0).or(self.0.first().copied());
        before.is_some_and(|before| before <= age.0)
    }

    /// A watermark that follows the age `before`. All ages after `since` were watermarks too.
    ///
    /// Releases up to 0.3.0 cannot count watermarks. They read this as a collection of two unused
    /// keys, so a proposer of theirs that has missed one gives up its unsettled attempts.
    pub(crate) fn of_watermark(before: Age, since: Age) -> CollectedKeys {
        CollectedKeys(vec![before.0, WATERMARK, since.0])
    }

    /// If the age is a watermark, which names no keys: the last age that may have named some.
    #[doc(hidden)]
    pub fn watermark_since(&self) -> Option<Age> {
        match self.0[..] {
            [_, WATERMARK, since] => Some(Age(since)),
            _ => None,
        }
    }

    /// Whether the key may be one of them. A proposer's own fence has no keys: then
    /// any key may be.
    pub fn may_hold(&self, key: &Key) -> bool {
        self.0.is_empty() || self.0.contains(&hash(key))
    }
}

/// Stands in the place of a key's hash.
const WATERMARK: u64 = u64::MAX;

fn hash(key: &Key) -> u64 {
    xxhash_rust::xxh3::xxh3_64(key.as_str().as_bytes())
}

impl Fence {
    /// Takes over whatever is newer in `other`.
    pub fn raise(&mut self, other: &Fence) {
        let epoch_of = |fence: &Fence| fence.configuration.as_ref().map(|known| known.epoch);
        if epoch_of(other) > epoch_of(self) {
            self.configuration = other.configuration.clone();
        }
        self.epoch = self.epoch.max(other.epoch);
        if other.age > self.age {
            self.age = other.age;
            self.collected = other.collected.clone();
        }
        self.floor = self.floor.max(other.floor);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fence(epoch: u64, age: u64) -> Fence {
        let configuration = Some(Configuration::uniform(Epoch(epoch), &["a1".into()], 1, 1));
        Fence { epoch: Epoch(epoch), age: Age(age), configuration, ..Fence::default() }
    }

    #[test]
    fn a_fence_only_rises() {
        let mut known = fence(3, 4);
        let floor = TombstoneFloor { counter: 7, index: 2 };
        known.raise(&Fence { floor, ..fence(4, 2) });
        let expected = Fence { floor, ..fence(4, 4) };
        assert_eq!(known, expected);
        known.raise(&fence(2, 1));
        assert_eq!(known, expected);
    }

    #[test]
    fn an_earlier_release_notices_a_missed_watermark() {
        let watermark = CollectedKeys::of_watermark(Age(9), Age(2));
        assert_eq!(watermark.watermark_since(), Some(Age(2)));
        assert!(watermark.are_next_after(Age(2)) && !watermark.are_next_after(Age(1)));
        // It compares its own age with the first number.
        assert_eq!(watermark.0[0], 9);
        assert_eq!(CollectedKeys(vec![7]).watermark_since(), None);
    }
}
