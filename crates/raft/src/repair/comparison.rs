//! Decides whether the digest of a member's state agrees with a majority. No I/O.

use identity::ReplicaId;

use crate::types::reports::{KnownMembership, Reports};

/// How a member's digest compares with the voters' digests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comparison {
    /// A majority has the same digest.
    Agrees,
    /// A majority agrees on a different digest.
    Differs,
    /// All have responded, and no majority agrees.
    NoMajority,
}

/// Compares a member's digest with the voters'. `None` while too few have a digest at that index.
pub fn comparison(
    (index, own): (u64, u64),
    member_list: &KnownMembership,
    reports: &Reports,
) -> Option<Comparison> {
    let digest = |id: &ReplicaId| reports.get(id)?.digest.filter(|it| it.0 == index).map(|it| it.1);
    let voters = member_list.all_voters();
    match voters
        .iter()
        .filter_map(digest)
        .find(|it| member_list.is_quorum(|id| digest(id) == Some(*it)))
    {
        Some(common) if common == own => Some(Comparison::Agrees),
        Some(_) => Some(Comparison::Differs),
        None => voters.iter().all(|id| digest(id).is_some()).then_some(Comparison::NoMajority),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::reports::Report;

    #[test]
    fn only_digests_of_one_index_are_compared() {
        let member_list = KnownMembership { voters: vec![[1, 2, 3].into()], ..<_>::default() };
        for (digests, expected) in [
            ([(7, 1), (7, 1), (6, 2)], Some(Comparison::Agrees)),
            ([(7, 1), (7, 2), (7, 2)], Some(Comparison::Differs)),
            ([(7, 1), (7, 2), (7, 3)], Some(Comparison::NoMajority)),
            ([(7, 1), (7, 2), (8, 2)], None),
        ] {
            let report = |digest| Report { digest: Some(digest), ..Report::default() };
            let reports = (1..).zip(digests.map(report)).collect();
            assert_eq!(comparison(digests[0], &member_list, &reports), expected);
        }
    }
}
