//! How far a replica has applied the log, and the membership at that point.

use std::collections::{BTreeMap, BTreeSet};

use identity::{Nonce, ReplicaId};
use kv::LogPosition;
use serde::{Deserialize, Serialize};

use crate::format;
use crate::types::admission::Admission;
use crate::types::{LogId, Membership, Profile, Publication, Published, StoredMembership};

/// How far a replica has applied the Raft log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Applied {
    /// The last entry that was applied.
    #[serde(with = "format")]
    pub last: Option<LogId>,
    /// The v2 index: the modified index of the newest change, unless a recovery has raised it.
    pub changes: u64,
}

impl Applied {
    /// The position of the last applied entry, in the form that clients see.
    pub fn position(&self) -> Option<LogPosition> {
        self.last.as_ref().map(position)
    }

    /// The index of the last entry that was applied; `None` before the first.
    pub fn index(&self) -> Option<u64> {
        self.last.as_ref().map(|id| id.index)
    }
}

/// Converts a log ID to the form that clients see.
pub fn position(id: &LogId) -> LogPosition {
    LogPosition { index: id.index, term: **id.committed_leader_id() }
}

/// The cluster's members as of the last applied entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Members {
    /// The members, and which of them are voters.
    #[serde(with = "format")]
    pub membership: StoredMembership,
    /// The name and client URLs that each member has published.
    pub profiles: BTreeMap<ReplicaId, Profile>,
    /// For each member that has started, the random number that identifies its store.
    pub nonces: BTreeMap<ReplicaId, Nonce>,
    /// The IDs of removed members, which are never reused.
    pub retired: BTreeSet<ReplicaId>,
}

impl Members {
    /// Applies a membership entry.
    pub fn change(&mut self, log_id: LogId, membership: Membership) {
        let now = StoredMembership::new(Some(log_id), membership);
        let before = std::mem::replace(&mut self.membership, now);
        for (id, member) in self.membership.nodes() {
            // Do not overwrite a recorded nonce: a repaired initial member has a newer one.
            if let Some(nonce) = member.founder_nonce() {
                self.nonces.entry(*id).or_insert(nonce);
            }
        }
        for (id, _) in before.nodes() {
            if self.url(*id).is_none() {
                self.profiles.remove(id);
                self.nonces.remove(id);
                self.retired.insert(*id);
            }
        }
    }

    /// Records a starting member's nonce and profile. A member whose nonce has changed is rejected:
    /// it has lost its data, including its votes and acknowledged entries.
    pub(crate) fn publish(&mut self, publication: &Publication) -> Published {
        if let Some(rejection) = self.rejection_of(publication) {
            return rejection;
        }
        let Publication { id, nonce, profile } = publication;
        self.nonces.insert(*id, *nonce);
        self.profiles.insert(*id, profile.clone());
        Published::Noted
    }

    /// The reason to reject a publication, if there is one.
    pub(crate) fn rejection_of(
        &self,
        Publication { id, nonce, .. }: &Publication,
    ) -> Option<Published> {
        if self.url(*id).is_none() {
            return Some(Published::NotMember);
        }
        let is_other = self.nonces.get(id).is_some_and(|known| known != nonce);
        is_other.then_some(Published::OtherNonce)
    }

    /// Whether a member is listed as a learner: it has no vote, and was not added as a voter.
    pub fn is_learner(&self, id: ReplicaId) -> bool {
        let membership = self.membership.membership();
        membership.get_node(&id).is_some_and(|member| member.admission() != Admission::Voter)
            && !membership.voter_ids().any(|voter| voter == id)
    }

    /// How many members are listed as learners.
    pub fn learner_count(&self) -> usize {
        self.membership.nodes().filter(|(id, _)| self.is_learner(**id)).count()
    }

    /// The base URL of a member's peer listener.
    pub fn url(&self, id: ReplicaId) -> Option<&str> {
        self.membership.membership().get_node(&id).map(|member| member.peer_url.as_str())
    }
}
