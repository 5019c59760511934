//! Whether a cluster that calls an empty replica is its own. Another cluster may have had its URL.
//!
//! A name tells clusters apart before their calls arrive here. Without one, the replica needs a
//! second sign in its flags. No I/O and no clock.

use std::collections::{BTreeMap, BTreeSet};

use identity::{ClusterId, ReplicaId};

/// What an empty replica knows about itself and its callers.
pub struct Evidence<'a> {
    pub own: ReplicaId,
    /// The members in its flags.
    pub given: &'a BTreeMap<ReplicaId, String>,
    /// The members that the callers have named.
    pub announced: &'a BTreeMap<ReplicaId, String>,
    /// Whether a cluster's founders had the IDs in the flags. With their URLs too, it shares the flags.
    pub has_same_founder_ids: bool,
    pub testimonies: Vec<Testimony>,
}

/// The response of a member that only a caller has named.
pub enum Testimony {
    /// It was started with the same list, or its cluster was bootstrapped with it.
    SharesFlags,
    /// Its cluster has removed these members.
    Retired { cluster: ClusterId, ids: BTreeSet<ReplicaId> },
    /// Its release cannot tell which members were removed.
    OlderRelease,
}

/// Whose cluster is calling.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kinship {
    /// No further testimony changes this.
    Own,
    /// An earlier release cannot tell, and a repair must not wait for its upgrade.
    Presumed,
    Unknown,
    Foreign(ClusterId),
}

impl Evidence<'_> {
    /// Judges the callers by what is known so far.
    pub fn kinship(&self) -> Kinship {
        let is_listed = |id| self.announced.get(id) == self.given.get(id);
        // Flags that list only itself can say nothing more.
        if self.given.len() == 1 || self.peers().any(is_listed) {
            return Kinship::Own;
        }
        let mut kinship = Kinship::Unknown;
        for testimony in &self.testimonies {
            kinship = match testimony {
                Testimony::SharesFlags => return Kinship::Own,
                Testimony::Retired { ids, .. } if self.explains_peers(ids) => return Kinship::Own,
                Testimony::Retired { cluster, .. } => Kinship::Foreign(*cluster),
                Testimony::OlderRelease if kinship == Kinship::Unknown => Kinship::Presumed,
                Testimony::OlderRelease => kinship,
            };
        }
        kinship
    }

    /// Peers that the cluster still lists may have moved. IDs alone are too common to be a sign.
    fn explains_peers(&self, retired: &BTreeSet<ReplicaId>) -> bool {
        let has_moved = |id| self.announced.contains_key(id) && !self.has_same_founder_ids;
        self.peers().any(|id| retired.contains(id))
            && self.peers().all(|id| retired.contains(id) || has_moved(id))
    }

    fn peers(&self) -> impl Iterator<Item = &ReplicaId> {
        self.given.keys().filter(|id| **id != self.own)
    }
}
