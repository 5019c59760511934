//! Warns of settings that list members which the cluster has never had.
//!
//! The list of initial members applies only at the first start, so extending it adds no members. A
//! list that is merely outdated is normal, and causes no warning.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use os::address::HttpUrl;
use raft::{Member, Replica, ReplicaId};

const CATCH_UP_INTERVAL: Duration = Duration::from_millis(200);

/// The members that the settings list.
pub enum InitialMembers {
    ById(BTreeMap<ReplicaId, HttpUrl>),
    /// The peer URLs from etcd's flags, which give no IDs. The store keeps no URLs of removed
    /// members, so the list is provably wrong only if it outnumbers all past and present members.
    ByUrl(Vec<HttpUrl>),
}

impl InitialMembers {
    /// Logs the listed members that the cluster has never had. It first waits for the replica to
    /// catch up, because a lagging replica may have missed the addition of a member.
    pub async fn warn_of_unknown(self, replica: Replica, node: String) {
        while !replica.has_caught_up() {
            tokio::time::sleep(CATCH_UP_INTERVAL).await;
        }
        let members = replica.state().members();
        let present = members.membership.nodes().map(|(id, member)| (*id, member.clone()));
        let unknown = self.unknown(&present.collect(), &members.retired);
        if !unknown.is_empty() {
            log::warn!(
                "{node}: its settings list members that its cluster does not have: {}. That list \
                 counts only on an empty data directory. Add them to the running cluster, or move \
                 this member's data away to bootstrap a new cluster with them",
                unknown.join(", ")
            );
        }
    }

    /// The URLs of the listed members that are neither present nor former members.
    fn unknown(
        &self,
        present: &BTreeMap<ReplicaId, Member>,
        retired: &BTreeSet<ReplicaId>,
    ) -> Vec<String> {
        let is_known = |id: &ReplicaId| present.contains_key(id) || retired.contains(id);
        let mut urls: Vec<String> = match self {
            InitialMembers::ById(listed) => {
                listed.iter().filter(|it| !is_known(it.0)).map(|it| it.1.to_string()).collect()
            }
            InitialMembers::ByUrl(listed) if listed.len() > present.len() + retired.len() => {
                listed.iter().map(ToString::to_string).collect()
            }
            InitialMembers::ByUrl(_) => Vec::new(),
        };
        urls.retain(|url| !present.values().any(|member| member.is_at(url)));
        urls
    }
}

#[cfg(test)]
mod tests {
    use raft::Admission;

    use super::*;

    fn url(host: u64) -> HttpUrl {
        format!("http://host{host}:2380").parse().unwrap()
    }

    #[test]
    fn only_a_member_that_the_cluster_never_had_is_unknown() {
        // The settings list members 1 to 3, each at the host with its number.
        let by_id = InitialMembers::ById((1..=3).map(|id| (id, url(id))).collect());
        let by_url = InitialMembers::ByUrl((1..=3).map(url).collect());
        for (what, present, retired, expected) in [
            ("a lone member", vec![(1, 1)], vec![], [vec![2, 3], vec![2, 3]]),
            ("the same members", vec![(1, 1), (2, 2), (3, 3)], vec![], [vec![], vec![]]),
            ("an added one", vec![(1, 1), (2, 2), (3, 3), (4, 4)], vec![], [vec![], vec![]]),
            ("removed ones", vec![(1, 1)], vec![2, 3], [vec![], vec![]]),
            ("a replaced one", vec![(1, 1), (2, 2), (4, 4)], vec![3], [vec![], vec![]]),
            ("a moved one", vec![(1, 1), (2, 2), (3, 9)], vec![], [vec![], vec![]]),
            ("another third one", vec![(1, 1), (2, 2), (4, 4)], vec![], [vec![3], vec![]]),
        ] {
            let member =
                |(id, host): (u64, u64)| (id, Member::new(url(host).to_string(), Admission::Voter));
            let present = BTreeMap::from_iter(present.into_iter().map(member));
            let retired = BTreeSet::<ReplicaId>::from_iter(retired);
            for (listed, hosts) in [&by_id, &by_url].into_iter().zip(expected) {
                let urls = Vec::from_iter(hosts.into_iter().map(|host| url(host).to_string()));
                assert_eq!(listed.unknown(&present, &retired), urls, "{what}");
            }
        }
    }
}
