//! Decides whether a node that reaches a quorum also reports ready, after which a rolling restart
//! may stop the next node.
//!
//! Its own acceptor must count towards quorums. And after its start, the other nodes should reach
//! that acceptor: DNS may give them its previous address for a while, and meanwhile the acceptor
//! cannot make up for the loss of another. A peer that cannot reach it *objects*.
//!
//! A broken peer cannot keep the node unready. A peer that is down or has no quorum does not
//! object. Other objections expire, provided the acceptors that do not object make a quorum.

use std::time::Duration;

use identity::{ClusterId, Nonce, is_planted};

use crate::acceptor::membership::Membership;
use crate::configuration::{AcceptorId, Configuration};
use crate::proposer::event::Instant;
use crate::repair::Statuses;

/// How long a minority's objections keep a node unready. It outlasts the 30 s for which Kubernetes'
/// DNS may give peers the node's old address.
pub const OBJECTION_TIME: Duration = Duration::from_secs(35);

/// Why a node is not ready.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum NotReady {
    #[error("the cluster is resuming from copies or interrupted writes, and needs all acceptors")]
    Resuming,
    #[error("acceptor {0} is being repaired")]
    Repairing(AcceptorId),
    #[error("acceptor {0} has lost its data, or is not confirmed to be current")]
    Unconfirmed(AcceptorId),
    #[error("acceptor {0} serves, but the other nodes have not said yet that they reach it")]
    NotAsked(AcceptorId),
    #[error("acceptor {0} serves, but the nodes at {1} cannot reach it yet")]
    Unreached(AcceptorId, String),
}

/// A peer that says that it cannot call this node's acceptor.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BlockingPeer {
    pub url: String,
    /// The acceptor that the peer runs, if any.
    pub acceptor: Option<AcceptorId>,
}

/// Whether the peers have reached this node's acceptor since the node started.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum Reachability {
    NotAsked,
    /// Some peers object. `since` is when the peers were first asked.
    Disputed {
        since: Instant,
        objectors: Vec<BlockingPeer>,
    },
    /// No objection counts, and the peers are not asked again.
    #[default]
    Settled,
}

impl Reachability {
    /// Returns the state after all peers were asked. Ask only while the acceptor counts towards
    /// quorums: until a majority has confirmed it, all peers that would object may be down.
    pub fn after(
        &self,
        now: Instant,
        configuration: &Configuration,
        objectors: Vec<BlockingPeer>,
    ) -> Reachability {
        let since = match self {
            Reachability::NotAsked => now,
            Reachability::Disputed { since, .. } => *since,
            Reachability::Settled => return Reachability::Settled,
        };
        let objects =
            |id: &&AcceptorId| objectors.iter().any(|it| it.acceptor.as_ref() == Some(id));
        let rest = configuration.acceptors().filter(|id| !objects(id));
        let have_expired = now - since >= OBJECTION_TIME
            && configuration.is_quorum(rest)
            && !is_planted!(AnyPeerVetoesReadiness);
        match objectors.is_empty() || have_expired {
            true => Reachability::Settled,
            false => Reachability::Disputed { since, objectors },
        }
    }
}

/// Asks whether a node can call a specific store of an acceptor. It names the store because a
/// replaced host may still respond at the acceptor's previous address, with another store.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct ReachRequest {
    pub cluster: ClusterId,
    pub acceptor: AcceptorId,
    /// The nonce of its store.
    pub nonce: Nonce,
}

impl ReachRequest {
    /// Whether the responding node reaches the store, given the `statuses` that it has just polled.
    /// Returns `None` if it reaches no quorum either, because the fault is then likely its own.
    pub fn response(&self, configuration: &Configuration, statuses: &Statuses) -> Option<bool> {
        if statuses.get(&self.acceptor).is_some_and(|status| status.nonce == self.nonce) {
            return Some(true);
        }
        let members = statuses.iter().filter(|(_, status)| status.cluster == Some(self.cluster));
        let has_quorum = configuration.is_quorum(members.map(|(id, _)| id));
        (has_quorum || is_planted!(AnyPeerVetoesReadiness)).then_some(false)
    }
}

/// The acceptor's cluster; `None` if it has none, is unconfirmed, or knows it is being repaired.
pub fn counts_in(own: &Membership) -> Option<ClusterId> {
    let target = own.fence.configuration.as_ref().and_then(Configuration::repairing);
    let is_target = target.is_some_and(|target| Some(target.id) == own.id);
    own.cluster.filter(|_| own.generations.serves() && !is_target)
}

/// The acceptor that is embedded in a node.
#[derive(Clone, Debug)]
pub struct OwnAcceptor {
    pub id: AcceptorId,
    /// The cluster in whose quorums the acceptor counts, as [`counts_in`] returns it.
    pub counts_in: Option<ClusterId>,
    pub reach: Reachability,
}

/// Checks that a node is ready, given its proposer's cluster and configuration, and its acceptor.
pub fn check(
    cluster: Option<ClusterId>,
    configuration: &Configuration,
    own: Option<OwnAcceptor>,
) -> Result<(), NotReady> {
    if configuration.resumption().is_some() {
        return Err(NotReady::Resuming);
    }
    let Some(OwnAcceptor { id, counts_in, reach }) = own else { return Ok(()) };
    if configuration.repairing().is_some_and(|target| target.id == id) {
        return Err(NotReady::Repairing(id));
    }
    if configuration.acceptors().all(|member| *member != id) {
        return Ok(());
    }
    if counts_in != cluster {
        return Err(NotReady::Unconfirmed(id));
    }
    match reach {
        Reachability::NotAsked => Err(NotReady::NotAsked(id)),
        Reachability::Disputed { objectors, .. } => {
            let urls = Vec::from_iter(objectors.into_iter().map(|objector| objector.url));
            Err(NotReady::Unreached(id, urls.join(", ")))
        }
        Reachability::Settled => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{AcceptorStatus, Epoch};

    fn three() -> Configuration {
        Configuration::uniform(Epoch(1), &["a", "b", "c"].map(Into::into), 2, 2)
    }

    #[test]
    fn only_the_objections_of_a_minority_expire() {
        for (acceptors, expires) in [
            (&[Some("b")][..], true),
            (&[Some("b"), None, None, None], true),
            (&[Some("b"), Some("c")], false),
        ] {
            let objector = |id: &Option<&str>| BlockingPeer {
                url: String::new(),
                acceptor: id.map(Into::into),
            };
            let ask = |reach: &Reachability, now| {
                let objectors = acceptors.iter().map(objector).collect();
                reach.after(now, &three(), objectors)
            };
            let first = ask(&Reachability::NotAsked, OBJECTION_TIME);
            let second = ask(&first, OBJECTION_TIME * 3 / 2);
            assert_ne!(second, Reachability::Settled);
            assert_eq!(ask(&second, OBJECTION_TIME * 2) == Reachability::Settled, expires);
        }
    }

    #[test]
    fn only_a_node_with_a_quorum_objects() {
        let cluster = ClusterId::new(7).unwrap();
        let request = ReachRequest { cluster, acceptor: "a".into(), nonce: Nonce(1) };
        for (responded, expected) in [
            (&[("a", 1)][..], Some(true)),
            (&[("a", 9), ("b", 2)], Some(false)),
            (&[("b", 2), ("c", 3)], Some(false)),
            (&[("b", 2)], None),
        ] {
            let status = |nonce| AcceptorStatus {
                cluster: Some(cluster),
                nonce: Nonce(nonce),
                ..AcceptorStatus::default()
            };
            let statuses = responded.iter().map(|(id, it)| ((*id).into(), status(*it))).collect();
            assert_eq!(request.response(&three(), &statuses), expected);
        }
    }
}
