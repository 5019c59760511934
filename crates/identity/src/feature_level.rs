//! The feature level: what a cluster may store and send, whatever release its nodes run.
//!
//! | level | store format | wire version | adds |
//! |---|---|---|---|
//! | 1 | 5 | 10 | |
//! | 2 | 6 | 11 | the index floor; versioned snapshots |
//! | 3 | 7 | 12 | restores that are checked where commands are ordered |
//! | 4 | 8 | 13 | v3 requests beyond etcd's default limits |
//! | 5 | 9 | 14 | IDs of forwarded writes in the Raft log; leader priorities |
//! | 6 | 10 | 15 | extensible messages; two-byte row prefixes; revision times; absolute deadlines |
//! | 7 | 11 | 16 | hashes of the v3 history in the order of revisions |
//!
//! A release behaves like its predecessor until the level is raised, so a node can be rolled
//! back until then. Anything that the predecessor cannot read needs a new level.

use derive_more::Display;
use serde::{Deserialize, Serialize};

/// The feature level of a cluster. It only rises.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Display, Serialize, Deserialize)]
pub struct FeatureLevel(u8);

/// A feature needs a higher level than the cluster has.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "this needs feature level {needed} and the cluster is at level {current}; upgrade all nodes, \
     then run `gryadkactl upgrade finish`"
)]
pub struct LevelTooLow {
    /// The level of the feature.
    pub needed: FeatureLevel,
    /// The level of the cluster.
    pub current: FeatureLevel,
}

impl FeatureLevel {
    /// The level of a cluster that has never recorded one.
    pub const BASE: FeatureLevel = FeatureLevel(1);
    /// The first level with an index floor, which makes all later modified indices exceed a number.
    pub const INDEX_FLOOR: FeatureLevel = FeatureLevel(2);
    /// The highest level of this release. New clusters start here.
    pub const NEWEST: FeatureLevel = FeatureLevel(7);

    /// The level with this number, which this release may not support.
    pub const fn new(number: u8) -> FeatureLevel {
        FeatureLevel(number)
    }

    /// The newest level of a release that speaks this wire version. See the table above.
    pub const fn of_wire_version(version: u8) -> FeatureLevel {
        FeatureLevel(version.saturating_sub(9))
    }

    /// The level as a number, as in the table of levels.
    pub const fn number(self) -> u8 {
        self.0
    }

    /// The levels of this release, in ascending order.
    pub fn supported() -> impl DoubleEndedIterator<Item = FeatureLevel> {
        (Self::BASE.0..=Self::NEWEST.0).map(FeatureLevel)
    }

    /// Whether this release can run at this level.
    pub fn is_supported(self) -> bool {
        (Self::BASE..=Self::NEWEST).contains(&self)
    }

    /// Checks that a cluster at this level has the features of level `needed`.
    pub fn require(self, needed: FeatureLevel) -> Result<(), LevelTooLow> {
        if self >= needed { Ok(()) } else { Err(LevelTooLow { needed, current: self }) }
    }
}

impl Default for FeatureLevel {
    fn default() -> Self {
        FeatureLevel::BASE
    }
}
