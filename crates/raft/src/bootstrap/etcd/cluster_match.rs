//! Decides whether a cluster that contacts a member without data is that member's own cluster.
//!
//! Another cluster may have used the same URL, so something else must match the member's flags. An
//! ID is a hash of a URL and the token, so it adds evidence only if the operator chose a token.

use std::collections::{BTreeMap, BTreeSet};

use identity::ReplicaId;
use os::address::HttpUrl;
use serde::{Deserialize, Serialize};

/// The members according to `--initial-cluster` and its token.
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

/// How well a running cluster matches a member's flags.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Match {
    Own,
    /// Only the member's URL and name match. The cluster may have been restored with another token
    /// and had all peers replaced since, or the peers in the flags have not started yet.
    NameOnly,
    Foreign,
}

impl InitialCluster {
    /// Whether the flags give this URL to another member.
    pub(crate) fn is_peer(&self, url: &HttpUrl) -> bool {
        self.urls.iter().any(|(id, urls)| *id != self.own && urls.contains(url))
    }

    /// Compares the flags with the roster of the member that responded at the URL `at`.
    pub fn classify(&self, at: &HttpUrl, MemberList { members, removed }: &MemberList) -> Match {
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
            Match::NameOnly
        } else {
            Match::Foreign
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Match::{Foreign, NameOnly, Own};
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
            ("the same, with all peers replaced", 3, true, vec![(11, "m1", 1)], vec![], NameOnly),
        ] {
            let urls = (1..=size).map(|id| (id, vec![url(id)])).collect();
            let names = (1..=size).map(|id| (id, format!("m{id}"))).collect();
            let flags = InitialCluster { own: 1, urls, names, has_token };
            let member =
                |(id, name, host): (u64, &str, u64)| (id, (name.into(), url(host).to_string()));
            let roster = MemberList {
                members: members.into_iter().map(member).collect(),
                removed: BTreeSet::from_iter(removed),
            };
            assert_eq!(flags.classify(&url(9), &roster), expected, "{what}");
            assert!(size == 1 || flags.classify(&url(2), &roster) == Own, "{what}");
        }
    }
}
