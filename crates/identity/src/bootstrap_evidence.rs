//! Decides whether a member without data may bootstrap a cluster. No I/O and no clock.
//!
//! Its flags describe the cluster's first start, and may be years out of date. So it looks for
//! *signs*: evidence that the cluster already exists. Either of these prevents the bootstrap:
//!
//! - a peer responds as a member of a cluster, or calls in the name of one. The sign stays when
//!   the peer goes away, and ends only when that peer responds without a cluster;
//! - a peer accepts connections but does not respond. The sign ends when it responds, or refuses a
//!   connection. A connection that times out proves nothing, because its backlog may be full.
//!
//! A member whose flags list only itself has nobody to ask, so it listens for calls first.
//! A restore or a recovery replaces the existing cluster on purpose, and ignores all signs.

use std::collections::BTreeMap;
use std::time::Duration;

use derive_more::Display;

/// How long a member listens for calls if its flags list only itself.
pub const LISTEN_TIME: Duration = Duration::from_secs(1);
/// The most peers that are remembered as evidence. One is enough to prevent the bootstrap.
const MAX_SIGNS: usize = 300;

/// An empty member's observation of a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Observation {
    /// The peer has responded or called as a member of a cluster.
    Member,
    /// The peer has responded, and belongs to no cluster.
    Empty,
    /// The peer accepts connections, but has not responded.
    Unresponsive,
    /// The peer accepts no connections.
    Absent,
}

/// Why a member does not bootstrap.
#[derive(Clone, Debug, PartialEq, Eq, Display)]
pub enum BootstrapObstacle<Peer> {
    /// The member has not listened for long enough.
    #[display("listening for calls from an existing cluster")]
    Listening,
    /// This peer belongs to a cluster.
    #[display(
        "peer {_0} belongs to an existing cluster; to bootstrap a new one instead, stop that \
         cluster, and start this member again on an empty data directory"
    )]
    Member(Peer),
    /// This peer is unresponsive, and may belong to a cluster.
    #[display("peer {_0} accepts connections but has not responded, and may have a cluster's data")]
    Unresponsive(Peer),
    /// Some peers, but not a majority, know a cluster that does not include this member's store.
    #[display("a peer knows a cluster without this member's data")]
    Disputed,
}

/// The evidence that a cluster already exists: the peers that are members or unresponsive.
#[derive(Clone, Debug)]
pub struct ClusterEvidence<Peer>(BTreeMap<Peer, Observation>);

impl<Peer> Default for ClusterEvidence<Peer> {
    fn default() -> Self {
        ClusterEvidence(BTreeMap::new())
    }
}

impl<Peer: Ord> ClusterEvidence<Peer> {
    /// Records the latest observation of a peer.
    pub fn observe(&mut self, peer: Peer, observation: Observation) {
        use Observation::{Absent, Empty, Member, Unresponsive};
        match (self.0.get(&peer), observation) {
            (Some(Member), Absent | Unresponsive) => {}
            (_, Empty | Absent) => drop(self.0.remove(&peer)),
            (None, _) if self.0.len() >= MAX_SIGNS => {}
            (_, Member | Unresponsive) => drop(self.0.insert(peer, observation)),
        }
    }

    /// The peers that are known to belong to a cluster.
    pub fn members(&self) -> impl Iterator<Item = &Peer> {
        self.0.iter().filter(|(_, seen)| **seen == Observation::Member).map(|(peer, _)| peer)
    }

    /// Returns why a member may not bootstrap after it has `listened` for calls this long, or
    /// `None` if it may. `is_alone` says that its flags list no other member.
    pub fn obstacle(&self, is_alone: bool, listened: Duration) -> Option<BootstrapObstacle<&Peer>> {
        let member = self.members().next().map(BootstrapObstacle::Member);
        let listening =
            (is_alone && listened < LISTEN_TIME).then_some(BootstrapObstacle::Listening);
        member.or(self.0.keys().next().map(BootstrapObstacle::Unresponsive)).or(listening)
    }
}

#[cfg(test)]
mod tests {
    use super::Observation::{Absent, Empty, Member, Unresponsive};
    use super::*;

    #[test]
    fn only_a_peer_itself_takes_back_its_membership() {
        for (observations, expected) in [
            (&[Absent][..], None),
            (&[Member, Unresponsive, Absent], Some(BootstrapObstacle::Member(&2))),
            (&[Member, Absent, Empty], None),
            (&[Empty, Unresponsive], Some(BootstrapObstacle::Unresponsive(&2))),
            (&[Unresponsive, Absent], None),
        ] {
            let mut evidence = ClusterEvidence::default();
            observations.iter().for_each(|seen| evidence.observe(2, *seen));
            assert_eq!(evidence.obstacle(false, Duration::ZERO), expected, "{observations:?}");
            assert_eq!(evidence.obstacle(true, LISTEN_TIME), expected, "{observations:?}");
            assert!(evidence.obstacle(true, LISTEN_TIME / 2).is_some());
        }
    }
}
