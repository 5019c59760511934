//! Decides whether a cluster that calls an empty replica is the replica's own, or a foreign cluster
//! that once had a member at the same URL.
//!
//! Named clusters are distinguished before their calls arrive here. Without a name, the replica
//! needs further evidence from its flags. No I/O and no clock.

use std::collections::{BTreeMap, BTreeSet};

use identity::{ClusterId, ReplicaId};

/// The evidence that an empty replica has about itself and its callers.
pub struct Evidence<'a> {
    pub own: ReplicaId,
    /// The IDs and peer URLs of the members that the replica was started with.
    pub given: &'a BTreeMap<ReplicaId, String>,
    /// The members that the callers have named.
    pub announced: &'a BTreeMap<ReplicaId, String>,
    /// Whether a cluster's initial members had the IDs in the flags.
    pub has_same_initial_ids: bool,
    pub testimonies: Vec<PeerReport>,
}

/// The response of a member that this replica knows of only from a calling cluster's member list.
pub enum PeerReport {
    /// The member or its cluster was started with the same member list as this replica.
    SharesFlags,
    /// The member's cluster has removed the members with these IDs.
    Retired { cluster: ClusterId, ids: BTreeSet<ReplicaId> },
}

/// Whether the calling cluster is the replica's own. `Unknown` means that evidence is lacking.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Match {
    /// It is the replica's own cluster. No further response changes this.
    Own,
    Unknown,
    Foreign(ClusterId),
}

impl Evidence<'_> {
    /// Classifies the calling cluster by the evidence so far.
    pub fn classify(&self) -> Match {
        let is_listed = |id| self.announced.get(id) == self.given.get(id);
        // Flags that list only this replica provide no further evidence.
        if self.given.len() == 1 || self.peers().any(is_listed) {
            return Match::Own;
        }
        let mut verdict = Match::Unknown;
        for testimony in &self.testimonies {
            verdict = match testimony {
                PeerReport::SharesFlags => return Match::Own,
                PeerReport::Retired { ids, .. } if self.explains_peers(ids) => return Match::Own,
                PeerReport::Retired { cluster, .. } => Match::Foreign(*cluster),
            };
        }
        verdict
    }

    /// Whether each configured peer was removed or has moved. Matching IDs alone prove too little.
    fn explains_peers(&self, retired: &BTreeSet<ReplicaId>) -> bool {
        let has_moved = |id| self.announced.contains_key(id) && !self.has_same_initial_ids;
        self.peers().any(|id| retired.contains(id))
            && self.peers().all(|id| retired.contains(id) || has_moved(id))
    }

    fn peers(&self) -> impl Iterator<Item = &ReplicaId> {
        self.given.keys().filter(|id| **id != self.own)
    }
}
