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

    /// Whether this replica leads or has recently heard from a leader. With pre-vote,
    /// [`Replica::leader`] on a partitioned follower keeps naming the last one.
    pub fn hears_leader(&self) -> bool {
        self.leader().is_some_and(|leader| {
            leader == self.settings.id
                || self.leader_contact.silence() < self.election_timeout().max(MIN_SILENCE)
        })
    }

    /// The members known to be out of disk space, including this one.
    pub fn full_members(&self) -> BTreeSet<ReplicaId> {
        let mut full = self.quorum.reachability.full(Instant::now());
        full.extend(self.state.is_disk_full().then_some(self.settings.id));
        full
    }
}
