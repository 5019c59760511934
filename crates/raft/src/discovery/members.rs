//! The newest membership that a replica knows, from its log, its peers or its settings.

use std::collections::BTreeMap;
use std::time::Duration;

use identity::{ClusterId, ReplicaId};
use os::lock;

use super::Discovery;
use crate::message::Identity;
use crate::transport::peers::End;
use crate::types::reports::KnownMembership;
use crate::types::{Member, StoredMembership, membership_of};

impl Discovery {
    /// Records which cluster is being queried, and drops a member list from any other cluster.
    pub(crate) fn turn_to(&self, cluster: ClusterId) {
        if lock(&self.queried_cluster).replace(cluster).is_some_and(|before| before != cluster) {
            self.set_member_list(KnownMembership::default());
        }
    }

    /// The newest members that others have reported.
    pub(super) fn member_list(&self) -> KnownMembership {
        lock(&self.member_list).clone()
    }

    pub(super) fn set_member_list(&self, member_list: KnownMembership) {
        *lock(&self.member_list) = member_list;
    }

    /// The peer URL of each other voter, and its round-trip time if probes have measured that.
    /// Until there are voters, the configured members are listed.
    pub(crate) fn other_voters(&self) -> Vec<(String, Duration)> {
        let others = self.other_voter_urls().into_iter();
        others.map(|(id, url)| (url, self.core.quorum.reachability.distance(id))).collect()
    }

    /// Asks the other voters which cluster they belong to. Returns each URL with its response.
    pub(crate) async fn identify_voters(&self) -> Vec<(String, Option<Identity>)> {
        let urls = self.other_voter_urls();
        let responses = self.identify(&urls).await.into_iter();
        responses.map(|(id, identity)| (urls[&id].clone(), identity)).collect()
    }

    fn other_voter_urls(&self) -> BTreeMap<ReplicaId, String> {
        let mut ids = self.core.consensus.with_membership(|it| Vec::from_iter(it.voter_ids()));
        if ids.is_empty() {
            ids.extend(self.core.settings.members.keys());
        }
        let url =
            |id| self.core.consensus.url_of(id).or(self.core.settings.members.get(&id).cloned());
        ids.retain(|id| *id != self.core.id);
        ids.into_iter().filter_map(|id| Some((id, url(id)?))).collect()
    }

    /// Remembers the membership that a peer reports, unless this replica already participates.
    pub(crate) fn hear(&self, members: StoredMembership) {
        if !self.core.peers.is_confirmed() {
            self.knowledge.note_reported(members);
        }
    }

    /// The newest membership in the log or reported by peers, or else the configured members.
    /// Returns `None` if the replica has stopped.
    pub(crate) async fn newest_members(&self) -> Option<StoredMembership> {
        let in_log = match self.core.consensus.effective_membership().await {
            Ok(members) => members,
            Err(error) => {
                self.core.peers.end(End::Broken(error.to_string()));
                return None;
            }
        };
        let heard = self.knowledge.reported();
        let newest = if heard.log_id() > in_log.log_id() { heard } else { in_log };
        if newest.nodes().next().is_some() {
            return Some(newest);
        }
        if let Some(reported) = self.reported_members() {
            return Some(reported);
        }
        let given = self.core.settings.members.iter();
        let member = |url: &String| Member { peer_url: url.clone(), nonce: None };
        let given: BTreeMap<ReplicaId, Member> =
            given.map(|(id, url)| (*id, member(url))).collect();
        let voters = given.keys().copied().collect();
        let founders = membership_of(vec![voters], given).expect("all voters are members");
        Some(StoredMembership::new(None, founders))
    }

    /// The members as others have reported them to a replica with a new store.
    fn reported_members(&self) -> Option<StoredMembership> {
        let KnownMembership { voters, urls, .. } =
            Some(self.member_list()).filter(|it| it.since.is_some())?;
        let nodes = urls.into_iter().map(|(id, peer_url)| (id, Member { peer_url, nonce: None }));
        Some(StoredMembership::new(None, membership_of(voters, nodes.collect())?))
    }
}
