//! The reasons for which a replica stops. Each server adds its own advice on replacing a member.

use identity::{ClusterId, ReplicaId};

use crate::types::reports::DistrustReason;

/// Why a replica cannot participate with its store.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Cause {
    #[error(
        "it was a member before, according to member {witness}, but its data is gone; rejoining \
         could lose acknowledged writes"
    )]
    DataLost { witness: ReplicaId },
    #[error(
        "its data is an older copy or lacks its latest writes: member {witness} has recorded \
         generation {known} of its store, but the store is at {}{own}; rejoining could lose \
         acknowledged writes",
        if own == known { "a different generation " } else { "" }
    )]
    OlderCopy { witness: ReplicaId, known: u64, own: u64 },
    #[error("its store {}, and the other members have a quorum without it", .0.describe())]
    Untrusted(DistrustReason),
    #[error("its state at entry {index} differs from that of a majority")]
    StateDiffers { index: u64 },
    #[error(
        "its data contradicts what a majority has committed, as after a restore from copies that \
         were taken at different moments"
    )]
    Forked,
    #[error("another process has taken its place in the cluster, with a new store")]
    Replaced,
    #[error(
        "member {witness} belongs to cluster {cluster}, which was bootstrapped without this \
         replica: to add it, give it an id that was never used, and --join (\"join\": true)"
    )]
    NotAMember { witness: ReplicaId, cluster: ClusterId },
    #[error(
        "this data directory is a copy of that of the member at {url}; start this process on its \
         own directory, or on an empty one with self-repair on"
    )]
    WrongDirectory { url: String },
    #[error(
        "it has bootstrapped a second cluster on an empty directory, although it is a member of \
         cluster {cluster}; nothing was deleted. To return to that cluster, move the data directory \
         away and start with self-repair on. To keep this data instead, recover it as after a lost \
         quorum (docs/etcd/disasters.md)"
    )]
    SecondCluster { cluster: ClusterId },
}

impl Cause {
    /// The cause with its remedy. `replacement` says how an operator replaces this member.
    pub fn explain(&self, replacement: &str) -> String {
        match self {
            // This store may be the newest after all: peers reject it once a copy has run instead.
            Cause::OlderCopy { .. } | Cause::Untrusted(DistrustReason::Stale) => format!(
                "{self}; if this member has a newer data directory, put that back. If this is its \
                 newest, a copy has run in its place: keep the directory, and start it with \
                 self-repair on, or {replacement}"
            ),
            Cause::DataLost { .. } | Cause::Untrusted(_) => {
                format!(
                    "{self}; restore its newest data, start it with self-repair on, or {replacement}"
                )
            }
            Cause::StateDiffers { .. } | Cause::Forked => {
                format!("{self}; start it with self-repair on, or {replacement}")
            }
            Cause::Replaced
            | Cause::NotAMember { .. }
            | Cause::WrongDirectory { .. }
            | Cause::SecondCluster { .. } => self.to_string(),
        }
    }
}

/// How an operator replaces a member through the raw API.
pub fn replacement(id: ReplicaId) -> String {
    format!(
        "remove the member (curl -X DELETE http://ANOTHER-MEMBER/{id}) and add a new member with \
         an id that was never used"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_store_that_may_be_the_newest_gets_a_remedy_that_needs_no_newer_one() {
        let ambiguous = Cause::OlderCopy { witness: 4, known: 7, own: 7 };
        for cause in [ambiguous, Cause::Untrusted(DistrustReason::Stale)] {
            let advice = cause.explain("replace it");
            assert!(advice.contains("If this is its newest"), "{advice}");
            assert!(!advice.contains("restore its newest data"), "{advice}");
        }
    }
}
