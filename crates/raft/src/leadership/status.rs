//! Status queries about the leader and the other members.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use identity::ReplicaId;
use tokio::time::Instant;

use crate::message::Identity;
use crate::replica::Replica;

/// `hears_leader` stays true at least this long after a message, even with a short timeout.
const MIN_SILENCE: Duration = Duration::from_secs(1);

impl Replica {
    /// The longest that a follower waits before it starts an election.
    pub fn election_timeout(&self) -> Duration {
        self.settings.election.max
    }

    /// The peer URL of each other voter, and its round-trip time if probes have measured that.
    /// Until there are voters, the configured members are listed.
    pub fn other_voters(&self) -> Vec<(String, Duration)> {
        let others = self.other_voter_urls().into_iter();
        others.map(|(id, url)| (url, self.quorum.reachability.distance(id))).collect()
    }

    /// Asks the other voters which cluster they belong to. Returns each URL with its response.
    pub async fn identify_voters(&self) -> Vec<(String, Option<Identity>)> {
        let urls = self.other_voter_urls();
        let responses = self.identify(&urls).await.into_iter();
        responses.map(|(id, identity)| (urls[&id].clone(), identity)).collect()
    }

    fn other_voter_urls(&self) -> BTreeMap<ReplicaId, String> {
        let mut ids = self.consensus.with_membership(|it| Vec::from_iter(it.voter_ids()));
        if ids.is_empty() {
            ids.extend(self.settings.members.keys());
        }
        let url = |id| self.consensus.url_of(id).or(self.settings.members.get(&id).cloned());
        ids.retain(|id| *id != self.settings.id);
        ids.into_iter().filter_map(|id| Some((id, url(id)?))).collect()
    }

    /// Whether this replica leads or has recently heard from a leader. With pre-vote,
    /// [`Replica::leader`] on a partitioned follower keeps naming the last one.
    pub fn hears_leader(&self) -> bool {
        self.leader().is_some_and(|leader| {
            leader == self.settings.id
                || self.leader_contact.silence() < self.election_timeout().max(MIN_SILENCE)
        })
    }

    /// The members known to be out of disk space or memory, including this one.
    pub fn full_members(&self) -> BTreeSet<ReplicaId> {
        let mut full = self.quorum.reachability.full(Instant::now());
        full.extend(self.state.disk().rejects_growth().then_some(self.settings.id));
        full
    }
}
