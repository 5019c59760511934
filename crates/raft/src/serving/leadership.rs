//! What clients and operators may ask about the leader and the other members.

use std::collections::BTreeSet;
use std::time::Duration;

use identity::ReplicaId;
use tokio::time::Instant;

use crate::replica::Replica;

/// A leader is not given up for a shorter silence, however short the election timeout is.
const MIN_SILENCE: Duration = Duration::from_secs(1);

impl Replica {
    /// The longest that a follower waits before it starts an election.
    pub fn election_timeout(&self) -> Duration {
        self.settings.election.1
    }

    /// The peer URL of each other voter, and its distance if probes have measured that. Before there
    /// are voters, the configured members stand for them.
    #[doc(hidden)]
    pub fn other_voters(&self) -> Vec<(String, Duration)> {
        let mut ids = self.consensus.with_membership(|it| Vec::from_iter(it.voter_ids()));
        if ids.is_empty() {
            ids.extend(self.settings.members.keys());
        }
        let others = ids.into_iter().filter(|id| *id != self.settings.id).filter_map(|id| {
            let url = self.consensus.url_of(id).or(self.settings.members.get(&id).cloned())?;
            Some((url, self.quorum.reachability.distance(id)))
        });
        others.collect()
    }

    /// Whether this replica leads or has recently heard from a leader. With pre-vote,
    /// [`Replica::leader`] on a partitioned follower keeps naming the last one.
    pub fn hears_leader(&self) -> bool {
        self.leader().is_some_and(|leader| {
            leader == self.settings.id
                || self.leader_contact.silence() < self.election_timeout().max(MIN_SILENCE)
        })
    }

    /// The voters that respond to this replica, and say that they cannot call it.
    #[doc(hidden)]
    pub fn cut_off_voters(&self) -> BTreeSet<ReplicaId> {
        self.quorum.reachability.cut_off(Instant::now())
    }

    /// The members known to be out of disk space or memory, including this one.
    pub fn full_members(&self) -> BTreeSet<ReplicaId> {
        let mut full = self.quorum.reachability.full(Instant::now());
        full.extend(self.state.disk().rejects_growth().then_some(self.settings.id));
        full
    }
}
