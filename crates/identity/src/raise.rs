//! `Raise`: a request to increase a cluster's feature level, index floor or restore mark.

use derive_more::Display;
use serde::{Deserialize, Serialize};

use super::{FeatureLevel, RestoreMark};

/// Raises a cluster-wide number. A value that is not higher changes nothing, so it is safe to
/// repeat.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Display, Serialize, Deserialize)]
pub enum Raise {
    /// The feature level. Every member must support it.
    #[display("feature level {_0}")]
    FeatureLevel(FeatureLevel),
    /// The index floor: every later change gets a higher modified index.
    #[display("index floor {_0}")]
    IndexFloor(u64),
    /// The start or end of a restore.
    #[display("restore mark {:x}", u64::from(*_0))]
    Restore(RestoreMark),
}

impl Raise {
    /// The lowest feature level that a cluster has after this change.
    pub fn level(self) -> FeatureLevel {
        match self {
            Raise::FeatureLevel(level) => level,
            Raise::IndexFloor(_) | Raise::Restore(_) => FeatureLevel::INDEX_FLOOR,
        }
    }

    /// The index floor that this change requests, or 0 if it changes another number.
    pub fn index_floor(self) -> u64 {
        match self {
            Raise::FeatureLevel(_) | Raise::Restore(_) => 0,
            Raise::IndexFloor(index) => index,
        }
    }

    /// The restore mark that this change requests, or the default if it changes another number.
    pub fn restore_mark(self) -> RestoreMark {
        match self {
            Raise::FeatureLevel(_) | Raise::IndexFloor(_) => RestoreMark::default(),
            Raise::Restore(mark) => mark,
        }
    }

    /// Checks that this release supports the level, and the floor is at most `max_index_floor`.
    pub fn check(self, max_index_floor: u64) -> Result<(), String> {
        if !self.level().is_supported() {
            let (base, newest) = (FeatureLevel::BASE, FeatureLevel::NEWEST);
            return Err(format!(
                "{self} is not supported; this release has levels {base} to {newest}"
            ));
        }
        match self.index_floor() <= max_index_floor {
            true => Ok(()),
            false => Err(format!("{self} is too high; the limit is {max_index_floor}")),
        }
    }
}
