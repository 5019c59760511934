//! Decides whether a cluster that calls a member without data is the member's own, or a foreign
//! cluster that once had a member at the same URL. No I/O and no clock.
//!
//! Something besides that URL must match the member's *flags*, the member list that it was started
//! with. Each binary has its own rule, because its evidence differs: [`Evidence`] for `gryadka` and
//! `raftkvd`, whose operator chooses the IDs, and [`InitialCluster`] for `gryadka-etcd`. If a
//! cluster has a distinctive name, that name decides, and these rules are not needed.

use std::collections::{BTreeMap, BTreeSet};

use identity::ReplicaId;
use os::address::HttpUrl;
use serde::{Deserialize, Serialize};

/// How well a running cluster matches a member's flags.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Match {
    /// It is the member's own cluster. No further response changes this.
    Own,
    /// The evidence so far decides nothing.
    Uncertain,
    Foreign,
}

/// The evidence that an empty replica has about itself and its callers.
pub struct Evidence<'a> {
    pub own: ReplicaId,
    /// The IDs and peer URLs of the members that the replica was started with.
    pub given: &'a BTreeMap<ReplicaId, String>,
    /// The members that the callers have named.
    pub announced: &'a BTreeMap<ReplicaId, String>,
    /// Whether a cluster's initial members had the IDs in the flags.
    pub has_same_initial_ids: bool,
    pub reports: Vec<PeerReport>,
}

/// The response of a member that this replica knows of only from a calling cluster's member list.
pub enum PeerReport {
    /// The member or its cluster was started with the same member list as this replica.
    SharesFlags,
    /// The member's cluster has removed the members with these IDs.
    Retired(BTreeSet<ReplicaId>),
}

impl Evidence<'_> {
    /// Classifies the calling cluster by the evidence so far.
    pub fn classify(&self) -> Match {
        let is_listed = |id| self.announced.get(id) == self.given.get(id);
        let vouches = |report: &PeerReport| match report {
            PeerReport::SharesFlags => true,
            PeerReport::Retired(ids) => self.explains_peers(ids),
        };
        // Flags that list only this replica provide no further evidence.
        if self.given.len() == 1 || self.peers().any(is_listed) || self.reports.iter().any(vouches)
        {
            Match::Own
        } else if self.reports.is_empty() {
            Match::Uncertain
        } else {
            Match::Foreign
        }
    }

    /// Whether the cluster has removed at least one configured peer, and has removed or moved all
    /// the others. A peer counts as moved if the cluster lists its ID, unless the cluster was
    /// bootstrapped with the IDs in the flags: unrelated clusters may well use the same IDs.
    fn explains_peers(&self, retired: &BTreeSet<ReplicaId>) -> bool {
        let has_moved = |id| self.announced.contains_key(id) && !self.has_same_initial_ids;
        self.peers().any(|id| retired.contains(id))
            && self.peers().all(|id| retired.contains(id) || has_moved(id))
    }

    fn peers(&self) -> impl Iterator<Item = &ReplicaId> {
        self.given.keys().filter(|id| **id != self.own)
    }
}

/// The members according to `--initial-cluster` and its token. An ID is a hash of a URL and the
/// token, so it adds evidence only if the operator chose a token.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InitialCluster {
    pub own: ReplicaId,
    pub urls: BTreeMap<ReplicaId, Vec<HttpUrl>>,
    pub names: BTreeMap<ReplicaId, String>,
    /// Whether the token differs from etcd's default.
    pub has_token: bool,
}

/// The members of a running cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberList {
    /// Each member's name and peer URL. A member that has never started has an empty name.
    pub members: BTreeMap<ReplicaId, (String, String)>,
    pub removed: BTreeSet<ReplicaId>,
}

impl InitialCluster {
    /// Whether the flags give this URL to another member.
    pub(crate) fn is_peer(&self, url: &HttpUrl) -> bool {
        self.urls.iter().any(|(id, urls)| *id != self.own && urls.contains(url))
    }

    /// Compares the flags with the member list of the member that responded at the URL `at`.
    ///
    /// The match is uncertain if only this member's URL and name agree. The cluster may have been
    /// restored with another token and had all peers replaced since, or the peers in the flags have
    /// not started yet.
    pub fn classify(&self, at: &HttpUrl, MemberList { members, removed }: &MemberList) -> Match {
        // Without a token, an unrelated member at the same URL has the same ID, so the name must
        // agree too. This member may be listed without a name, if it has never started there.
        let has_id = |id: &ReplicaId| match members.get(id) {
            Some((name, _)) => {
                self.has_token || *name == self.names[id] || name.is_empty() && *id == self.own
            }
            None => self.has_token && removed.contains(id),
        };
        let has_name = |id: &ReplicaId| {
            let is_at =
                |listed: &String| listed.parse().is_ok_and(|it| self.urls[id].contains(&it));
            members.values().any(|(name, url)| *name == self.names[id] && is_at(url))
        };
        let is_sign = |id| has_id(id) || has_name(id) && (*id != self.own || self.urls.len() == 1);
        if self.is_peer(at) || self.urls.keys().any(is_sign) {
            Match::Own
        } else if has_name(&self.own) {
            Match::Uncertain
        } else {
            Match::Foreign
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Match::{Foreign, Own, Uncertain};
    use super::*;

    fn url(host: u64) -> HttpUrl {
        format!("http://host{host}:2380").parse().unwrap()
    }

    #[test]
    fn a_cluster_needs_more_than_the_url_of_a_member() {
        // The flags list member N as `mN` at host N, and this is member 1.
        for (what, size, has_token, members, removed, expected) in [
            ("another token and name", 3, true, vec![(11, "p", 1)], vec![], Foreign),
            ("the default token and another name", 3, false, vec![(1, "p", 1)], vec![2], Foreign),
            ("the same for a lone member", 1, false, vec![(1, "p", 1)], vec![], Foreign),
            ("kubeadm's first node", 1, false, vec![(1, "m1", 1)], vec![], Own),
            ("the same after `member update`", 1, false, vec![(11, "m1", 1)], vec![], Own),
            ("a new name, with all peers replaced", 3, true, vec![(1, "p", 1)], vec![], Own),
            ("a new URL too", 3, true, vec![(11, "p", 1)], vec![2], Own),
            ("a restore with another token", 3, true, vec![(12, "m2", 2)], vec![], Own),
            ("the same, with all peers replaced", 3, true, vec![(11, "m1", 1)], vec![], Uncertain),
        ] {
            let urls = (1..=size).map(|id| (id, vec![url(id)])).collect();
            let names = (1..=size).map(|id| (id, format!("m{id}"))).collect();
            let flags = InitialCluster { own: 1, urls, names, has_token };
            let member =
                |(id, name, host): (u64, &str, u64)| (id, (name.into(), url(host).to_string()));
            let member_list = MemberList {
                members: members.into_iter().map(member).collect(),
                removed: BTreeSet::from_iter(removed),
            };
            assert_eq!(flags.classify(&url(9), &member_list), expected, "{what}");
            assert!(size == 1 || flags.classify(&url(2), &member_list) == Own, "{what}");
        }
    }
}
