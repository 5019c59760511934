//! Fencing: which proposers an acceptor still serves, and what the rejected ones must learn.
//!
//! Two things are fenced off, each by a number that only grows:
//!
//! - the **epoch** of a [`Configuration`]. Once enough acceptors have seen a newer epoch, the
//!   older configuration can no longer reach a quorum. (CASPaxos §2.3 requires every proposer to
//!   follow each step. Here, a proposer that misses a step is fenced off instead.)
//! - the **age**, which rises when deleted registers are garbage-collected (§3.1, step 2.c).
//!   A request with a lower age may predate a register's removal, and the removed register can no
//!   longer reject it.
//!
//! A rejected proposer receives the whole fence, which brings it up to date: it has the
//! configuration, and the floor above which re-created keys continue their ballots and indices.

use kv::Record;
use serde::{Deserialize, Serialize};

use crate::configuration::age::Age;
use crate::configuration::{Configuration, Epoch};
use crate::register::RegisterValue;

/// The upper bounds on the ballot counters and indices of all collected registers. An absent
/// register takes these values, so neither ballots nor the indices of live records ever decrease.
/// (An absent key's reported index may, as some acceptors may still have its lower tombstone.)
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct TombstoneFloor {
    /// No collected register has a ballot with a higher counter.
    pub counter: u64,
    /// No collected record has a higher modified index.
    pub index: u64,
}

impl TombstoneFloor {
    /// The field-wise maximum of two floors.
    pub fn max(self, other: TombstoneFloor) -> TombstoneFloor {
        TombstoneFloor {
            counter: self.counter.max(other.counter),
            index: self.index.max(other.index),
        }
    }

    /// The value of an absent register.
    pub fn value(self) -> RegisterValue {
        RegisterValue { record: self.record(), ..RegisterValue::default() }
    }

    /// The record of an absent register.
    pub fn record(self) -> Record {
        Record { modified_index: self.index, ..Record::default() }
    }
}

/// The minimum epoch and age that an acceptor serves, and what a rejected proposer must learn.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct Fence {
    /// The lowest epoch that is served.
    pub epoch: Epoch,
    /// The configuration of that epoch; `None` before the acceptor is admitted.
    pub configuration: Option<Configuration>,
    /// The lowest age that is served.
    pub age: Age,
    /// The ballot counter and index of absent registers.
    pub floor: TombstoneFloor,
    /// What raised the age.
    pub collected: CollectedKeys,
}

/// What raised the age. This is either a *watermark*, a bound on ballots that removes no key yet
/// (`proposer/garbage_collection/mod.rs`), or something else that may have removed any key. The
/// type is a list because stores of releases up to 0.3.0 can hold key hashes here.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct CollectedKeys(pub Vec<u64>);

impl CollectedKeys {
    /// Encodes a watermark that follows the age `before`. All ages after `since` were watermarks.
    pub(crate) fn of_watermark(before: Age, since: Age) -> CollectedKeys {
        CollectedKeys(vec![before.0, WATERMARK, since.0])
    }

    /// If this is a watermark, returns the age after which all ages were watermarks.
    pub fn watermark_since(&self) -> Option<Age> {
        match self.0[..] {
            [_, WATERMARK, since] => Some(Age(since)),
            _ => None,
        }
    }
}

/// Tells a watermark from a list of key hashes.
const WATERMARK: u64 = u64::MAX;

impl Fence {
    /// Whether an absent acceptor has been retired (removed automatically), and the rescan (a
    /// rewrite of every key) that must follow has not finished. A full acceptor then takes the
    /// rescan's writes from its reserved space, because only the collection after the rescan frees
    /// any. Proposers keep rejecting their clients' new data.
    pub fn awaits_rescan_after_retirement(&self) -> bool {
        self.configuration.as_ref().is_some_and(|now| {
            !now.held.is_empty()
                && now.repairing().is_some_and(|it| it.is_retired && !now.has(&it.id))
        })
    }

    /// Adopts every part of `other` that is newer.
    pub(crate) fn raise(&mut self, other: &Fence) {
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
    fn only_a_watermark_says_which_ages_were_watermarks() {
        let watermark = CollectedKeys::of_watermark(Age(9), Age(2));
        assert_eq!(watermark.0, [9, u64::MAX, 2]);
        assert_eq!(watermark.watermark_since(), Some(Age(2)));
        for hashes in [vec![], vec![7], vec![7, 8, 2]] {
            assert_eq!(CollectedKeys(hashes).watermark_since(), None);
        }
    }
}
