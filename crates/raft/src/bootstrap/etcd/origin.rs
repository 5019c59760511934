//! A member's initial state for a new cluster, and whether two members share one history.
//!
//! etcd's database has no checksums, so converted members compare hashes of their last revisions.

use std::collections::{BTreeMap, BTreeSet};

use identity::{FeatureLevel, ReplicaId};
use os::address::HttpUrl;
use serde::{Deserialize, Serialize};

/// The cluster as one member knows it, from etcd's log or from `--initial-cluster`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    /// The members and their peer URLs, including any whose removal may not have been committed.
    pub members: BTreeMap<ReplicaId, Vec<HttpUrl>>,
    pub voters: BTreeSet<ReplicaId>,
    /// The voters before a change that may not have been committed.
    pub committed_voters: BTreeSet<ReplicaId>,
    pub removed: BTreeSet<ReplicaId>,
    /// The newest feature level that the member's release supports.
    pub level: u8,
    pub data: Option<Data>,
}

/// A summary of the data that a member has converted from etcd's files.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Data {
    /// The ID of etcd's cluster. A restored cluster may have the same ID, hence `is_restored`.
    pub cluster: u64,
    pub is_restored: bool,
    /// The term and the index of the last entry of etcd's log.
    pub last: (u64, u64),
    pub commit_index: u64,
    /// The last entry that etcd's database has recorded.
    pub applied_index: u64,
    /// The revision of that database.
    pub revision: i64,
    /// A digest of the keys, history, leases, users and roles in etcd's database.
    pub database: u64,
    /// For each of the database's latest revisions, a digest of the keys that were live then.
    pub recent: BTreeMap<u64, u64>,
    /// A digest of the store's rows, once the log has been replayed.
    pub state: u64,
}

impl Origin {
    pub fn empty(members: BTreeMap<ReplicaId, Vec<HttpUrl>>) -> Origin {
        let voters = BTreeSet::from_iter(members.keys().copied());
        let (committed_voters, level) = (voters.clone(), FeatureLevel::NEWEST.number());
        Origin { members, voters, committed_voters, removed: BTreeSet::new(), level, data: None }
    }

    /// The term and index of the last entry. A log with a higher position is more complete.
    pub(crate) fn position(&self) -> (u64, u64) {
        self.data.as_ref().map_or((0, 0), |data| data.last)
    }

    pub(crate) fn all_voters(&self) -> BTreeSet<ReplicaId> {
        &self.voters | &self.committed_voters
    }

    /// Whether `ids` is a majority both before and after an undecided membership change.
    pub fn is_quorum(&self, ids: &BTreeSet<ReplicaId>) -> bool {
        let has_majority =
            |voters: &BTreeSet<_>| 2 * voters.intersection(ids).count() > voters.len();
        has_majority(&self.voters) && has_majority(&self.committed_voters)
    }

    /// Whether the two members' stores are interchangeable.
    pub(crate) fn has_state_of(&self, other: &Origin) -> bool {
        let state = |it: &Origin| (it.level, it.data.as_ref().map(|data| data.state));
        state(self) == state(other)
    }
}

impl Data {
    /// Why the two members' data cannot come from one history, if that is detectable. The digests
    /// are compared too, because etcd's pages have no checksums that would reveal corruption.
    pub(crate) fn difference(&self, other: &Data) -> Option<&'static str> {
        let differs = |(at, digest)| other.recent.get(at).is_some_and(|it| it != digest);
        let is_ahead = |one: &Data, other: &Data| {
            one.applied_index <= other.applied_index && one.revision > other.revision
        };
        let is_final = |it: &Data| it.applied_index == it.last.1;
        let must_be_equal = is_final(self) && is_final(other) && self.last == other.last;
        if self.cluster != other.cluster {
            Some("its data is of another etcd cluster")
        } else if self.is_restored != other.is_restored {
            Some("only one of the two has been restored from a snapshot")
        } else if self.recent.iter().any(differs)
            || is_ahead(self, other)
            || is_ahead(other, self)
            || must_be_equal && self.database != other.database
        {
            Some("etcd's data differs between the two")
        } else {
            None
        }
    }
}
