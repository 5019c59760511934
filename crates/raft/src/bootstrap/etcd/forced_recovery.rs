//! Decides whether `--force-new-cluster` takes effect at this start.
//!
//! etcd obeys the flag at every start, so a flag that stays after a recovery splits the cluster at
//! the next restart. Here it takes effect at most once among the starts that have it. Directories
//! of etcd and of earlier releases do not say whether it was used, so it is also ignored while the
//! other members are a quorum that lists this one.

use std::collections::BTreeSet;

use identity::ReplicaId;

/// What a member that starts with the flag knows.
pub enum Facts {
    /// The previous start had the flag too, and it is used up.
    WasGiven,
    /// The member has no data of a cluster.
    Empty,
    Member {
        /// The voters according to this member's own data.
        voters: BTreeSet<ReplicaId>,
        /// The other members that respond, and list this one under its ID and its peer URL. A copy
        /// of a directory on another host is not listed, so it can start a cluster of its own.
        listed_by: BTreeSet<ReplicaId>,
    },
}

/// Why the flag is ignored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Ignored {
    #[error("the previous start had it too")]
    Repeated,
    #[error("this member has no data")]
    Empty,
    #[error("the other members are running, and are a quorum")]
    QuorumRuns,
}

impl Ignored {
    /// Whether later starts must ignore the flag too, because it is provably left over: it has
    /// acted, is older than the data, or comes with a directory of etcd (`is_converting`).
    pub fn uses_flag(self, is_converting: bool) -> bool {
        self != Ignored::QuorumRuns || is_converting
    }
}

/// Fails unless the member is to become the only member of a new cluster.
pub fn check(facts: &Facts) -> Result<(), Ignored> {
    match facts {
        Facts::WasGiven => Err(Ignored::Repeated),
        Facts::Empty => Err(Ignored::Empty),
        Facts::Member { voters, listed_by } => {
            let is_quorum = 2 * voters.intersection(listed_by).count() > voters.len();
            if is_quorum { Err(Ignored::QuorumRuns) } else { Ok(()) }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_quorum_of_other_voters_prevents_a_first_recovery() {
        for (what, voters, listed_by, expected) in [
            ("a lone member", &[1][..], &[][..], Ok(())),
            ("one survivor", &[1, 2, 3], &[], Ok(())),
            ("two survivors of five", &[1, 2, 3, 4, 5], &[2], Ok(())),
            ("a surviving learner", &[1, 2, 3], &[2, 9], Ok(())),
            ("the other one of two", &[1, 2], &[2], Ok(())),
            ("a running cluster", &[1, 2, 3], &[2, 3], Err(Ignored::QuorumRuns)),
            ("the learner of a running member", &[2], &[2], Err(Ignored::QuorumRuns)),
        ] {
            let [voters, listed_by] = [voters, listed_by].map(|it| it.iter().copied().collect());
            assert_eq!(check(&Facts::Member { voters, listed_by }), expected, "{what}");
        }
    }
}
