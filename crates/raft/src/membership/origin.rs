//! How members that were converted from etcd decide whether they may bootstrap a cluster.
//!
//! Each converts its own directory, and all start with that state as log entry 1. Raft assumes
//! that equal entries mean equal states, so they compare their [`Origin`]s first. A member that
//! etcd left behind discards its copy, and with it the entry. It then cannot be elected, and gets
//! a snapshot from the first leader.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use identity::{Nonce, ReplicaId};

/// What a member's directory held when it was converted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    /// A digest of the ID and the members of etcd's cluster.
    pub cluster: u64,
    /// A digest of the keys, their history, the leases, users and roles.
    pub data: u64,
    /// The revision of that data.
    pub revision: u64,
    /// The last entry of etcd's log that the data reflects.
    pub applied: u64,
    /// The last entry that etcd's log holds.
    pub last: u64,
    /// Whether the member votes.
    pub is_voter: bool,
    /// Whether the member has discarded the data.
    pub is_discarded: bool,
    /// By term, the index of the last change in etcd's log after `applied`.
    pub undecided: BTreeMap<u64, u64>,
    /// A digest of the live keys at each of the latest revisions.
    pub recent: BTreeMap<u64, u64>,
}

/// What a member does once it knows all origins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// All members that have data have the same, and it includes every acknowledged write.
    Bootstrap,
    /// This member must discard its data in favor of that member's.
    Discard(ReplicaId),
    /// That member must discard its data first.
    Await(ReplicaId),
    /// etcd may have acknowledged this entry, and no voter's database has it.
    Unapplied(u64),
    /// The data of these members does not come from one history.
    Diverged(ReplicaId, ReplicaId),
}

impl Origin {
    /// Its form in [`Identity::nonces`](crate::Identity::nonces): numbers by position.
    pub(crate) fn to_words(&self) -> BTreeMap<u64, Nonce> {
        let Origin { cluster, data, revision, applied, last, is_voter, is_discarded, .. } = *self;
        let fixed = [cluster, data, revision, applied, last, is_voter.into(), is_discarded.into()];
        let pairs = self.undecided.iter().chain(&self.recent).flat_map(|(key, it)| [*key, *it]);
        let words = fixed.into_iter().chain([self.undecided.len() as u64]).chain(pairs);
        (0..).zip(words.map(Nonce)).collect()
    }

    pub(crate) fn from_words(words: &BTreeMap<u64, Nonce>) -> Option<Origin> {
        let words = Vec::from_iter(words.values().map(|word| word.0));
        let (&[cluster, data, revision, applied, last, voter, discarded, terms], rest) =
            words.split_first_chunk()?;
        let mut pairs = rest.chunks_exact(2).map(|pair| (pair[0], pair[1]));
        let (undecided, recent) = (pairs.by_ref().take(terms as usize).collect(), pairs.collect());
        let (is_voter, is_discarded) = (voter != 0, discarded != 0);
        Some(Origin {
            cluster,
            data,
            revision,
            applied,
            last,
            is_voter,
            is_discarded,
            undecided,
            recent,
        })
    }
}

/// `all` has every member, including `me`.
pub fn judge(me: ReplicaId, all: &BTreeMap<ReplicaId, Origin>) -> Verdict {
    let (&leading, newest) =
        all.iter().max_by_key(|(_, it)| it.applied).expect("it has this member");
    let voters = || all.values().filter(|it| it.is_voter);
    let most = |holds: &dyn Fn(&Origin) -> bool| {
        2 * voters().filter(|it| holds(it)).count() > voters().count()
    };
    // What etcd applied is in a majority of the logs, unless some were restored from a snapshot.
    let is_committed = most(&|it| it.last >= newest.applied);
    let differing = || all.iter().filter(|(_, it)| it.data != newest.data);
    // etcd's pages have no checksums, so the newest copy may be the corrupt one.
    let contradicts = |it: &Origin| {
        let differs = |(at, digest)| newest.recent.get(at).is_some_and(|other| other != digest);
        it.recent.iter().any(differs)
    };
    let lags = |it: &Origin| {
        let is_earlier = it.applied < newest.applied && it.revision <= newest.revision;
        is_committed && is_earlier && !contradicts(it)
    };
    if let Some((&other, _)) = differing().find(|(_, it)| !lags(it)) {
        return Verdict::Diverged(other, leading);
    }
    // A log that holds an entry holds all earlier ones of its term.
    let mut undecided =
        all.values().flat_map(|it| &it.undecided).filter(|(_, index)| **index > newest.applied);
    if let Some((_, &index)) =
        undecided.find(|&(term, index)| most(&|it| it.undecided.get(term) >= Some(index)))
    {
        return Verdict::Unapplied(index);
    }
    if !voters().any(|it| it.data == newest.data && !it.is_discarded) {
        return Verdict::Unapplied(newest.applied);
    }
    let behind = || differing().filter(|(_, it)| !it.is_discarded).map(|(id, _)| *id);
    match behind().next() {
        None => Verdict::Bootstrap,
        Some(_) if behind().any(|id| id == me) => Verdict::Discard(leading),
        Some(other) => Verdict::Await(other),
    }
}

#[cfg(test)]
mod tests {
    use super::Verdict::*;
    use super::*;

    /// A voter whose data has this digest and revision. Its log ends with changes of term 2.
    fn at(data: u64, applied: u64, last: u64) -> Origin {
        let undecided = BTreeMap::from_iter((last > applied).then_some((2, last)));
        Origin {
            data,
            revision: data,
            applied,
            last,
            is_voter: true,
            undecided,
            recent: (data - 1..=data).map(|revision| (revision, revision)).collect(),
            ..Origin::default()
        }
    }

    #[test]
    fn members_bootstrap_only_with_every_acknowledged_write() {
        let discarded = |origin| Origin { is_discarded: true, ..origin };
        let learner = |origin| Origin { is_voter: false, ..origin };
        let corrupt = Origin { data: 9, recent: [(4, 8), (5, 9)].into(), ..at(5, 11, 11) };
        let of_term_3 = Origin { undecided: [(3, 11)].into(), ..at(5, 10, 11) };
        for (origins, verdict) in [
            (vec![at(5, 10, 10)], Bootstrap),
            (vec![at(5, 10, 11)], Unapplied(11)),
            // Elections advance the index without changing the data.
            (vec![at(5, 9, 9), at(5, 10, 10), at(5, 11, 11)], Bootstrap),
            // The last member to stop appended what nobody else received.
            (vec![at(5, 10, 10), at(5, 10, 10), at(5, 10, 14)], Bootstrap),
            (vec![at(5, 10, 10), at(5, 10, 12), at(5, 10, 14)], Unapplied(12)),
            (vec![at(5, 10, 10), at(5, 10, 11), of_term_3], Bootstrap),
            (vec![at(4, 8, 8), at(5, 10, 10), at(5, 10, 10)], Discard(3)),
            (vec![at(5, 10, 10), at(4, 8, 8), at(5, 10, 10)], Await(2)),
            (vec![at(5, 10, 10), discarded(at(4, 8, 8)), at(4, 9, 10)], Await(3)),
            (vec![discarded(at(4, 8, 8)), discarded(at(4, 9, 10)), at(5, 10, 10)], Bootstrap),
            (vec![discarded(at(5, 10, 10)), at(4, 9, 10), at(4, 9, 10)], Unapplied(10)),
            (vec![at(4, 9, 10), learner(at(5, 10, 10))], Unapplied(10)),
            // Restored from different snapshots; not restored; ahead in revisions only.
            (vec![at(4, 3, 3), at(5, 3, 3), at(5, 3, 3)], Diverged(1, 3)),
            (vec![at(4, 3, 3), at(4, 3, 3), at(5, 10, 10)], Diverged(1, 3)),
            (vec![at(6, 8, 8), at(5, 10, 10), at(5, 10, 10)], Diverged(1, 3)),
            // The last member to stop has other keys at a revision that the others have too.
            (vec![at(5, 10, 10), at(5, 10, 11), corrupt.clone()], Diverged(1, 3)),
            (vec![at(2, 5, 5), at(4, 10, 11), corrupt], Diverged(2, 3)),
        ] {
            for origin in &origins {
                assert_eq!(Origin::from_words(&origin.to_words()).as_ref(), Some(origin));
            }
            assert_eq!(judge(1, &(1..).zip(origins.clone()).collect()), verdict, "{origins:?}");
        }
        assert_eq!(Origin::from_words(&BTreeMap::new()), None);
    }

    #[test]
    fn an_origin_is_stored_as_it_was() {
        let origin = Origin { cluster: 300, ..at(5, 10, 12) };
        assert_eq!(
            disk::encode(&origin),
            [3, 0xac, 2, 5, 5, 10, 12, 1, 0, 1, 2, 12, 2, 4, 4, 5, 5]
        );
    }
}
