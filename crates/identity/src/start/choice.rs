//! Decides from its peers' responses how a member with a new store starts.
//!
//! 1. **A member exits only if most of the peers that it asked object**, because a peer may have
//!    the wrong directory itself.
//! 2. **A member bootstraps only if there is no [evidence](crate::bootstrap_evidence) of an
//!    existing cluster.**
//!
//! A *store* is a member's data on disk, and the cluster knows it by its *nonce*, a random number
//! that is generated with it. A cluster that knows another nonce for this member shows that the
//! member has lost its earlier store.

use std::time::Duration;

use super::Flags;
use crate::bootstrap_evidence::{BootstrapObstacle, ClusterEvidence};

/// The peers' responses about this member, counted by kind.
#[derive(Clone, Copy, Debug, Default)]
pub struct Responses {
    /// How many peers were asked, including those that have not responded.
    pub asked: usize,
    /// The peers whose cluster knows the nonce of this member's current store.
    pub know_this_store: usize,
    /// The peers whose cluster knows this member with another nonce.
    pub know_another_store: usize,
    /// The peers whose cluster does not list this member.
    pub exclude_it: usize,
}

/// The results of a member's survey of its peers.
pub struct Peers<'a, Peer> {
    pub responses: Responses,
    pub evidence: &'a ClusterEvidence<Peer>,
    /// How long the member has listened for calls.
    pub listened: Duration,
}

/// The ways in which a new store finds its cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Start<Peer> {
    /// A cluster already knows this store.
    Resume,
    /// The member asks the cluster to admit its new store in place of the lost one.
    Rejoin,
    /// The member asks a running cluster to record it as the member that was added.
    Join,
    /// The member takes part in bootstrapping a new cluster.
    Bootstrap,
    /// The member asks its peers again later.
    Wait(BootstrapObstacle<Peer>),
    /// The member exits, because most peers know a cluster without this store. An operator decides.
    Exit,
}

/// Decides how a member with a new store starts. Call it after each survey of the peers.
pub fn choose<Peer: Ord>(
    flags: Flags,
    Peers { responses, evidence, listened }: Peers<'_, Peer>,
) -> Start<&Peer> {
    let objections = responses.know_another_store + responses.exclude_it;
    // The order matters. With `self_repair`, one report of a lost store is enough to rejoin, even
    // if other peers know this store, because a quorum of the others must still admit it. Otherwise
    // one peer that knows this store outweighs all objections. Objections in turn outweigh the
    // flags, which may be out of date.
    if responses.know_another_store > 0 && flags.self_repair {
        Start::Rejoin
    } else if responses.know_this_store > 0 {
        Start::Resume
    } else if 2 * objections > responses.asked {
        Start::Exit
    } else if objections > 0 {
        Start::Wait(BootstrapObstacle::Disputed)
    } else if flags.joins {
        Start::Join
    } else if flags.replaces_cluster {
        Start::Bootstrap
    } else {
        // A member with nobody to ask first listens for calls, if it has a listener for them.
        let listens = flags.is_alone && flags.can_be_called;
        evidence.obstacle(listens, listened).map_or(Start::Bootstrap, Start::Wait)
    }
}

#[cfg(test)]
mod tests {
    use super::Start::*;
    use super::*;
    use crate::bootstrap_evidence::Observation;

    #[test]
    fn a_new_store_bootstraps_only_without_an_objection_or_a_sign() {
        let plain = Flags { can_be_called: true, ..Flags::default() };
        let repairs = Flags { self_repair: true, ..plain };
        let restores = Flags { replaces_cluster: true, ..plain };
        let (quiet, mut called) = (ClusterEvidence::default(), ClusterEvidence::default());
        called.observe(2, Observation::Member);
        for (flags, [this, another, excluded], evidence, expected) in [
            (plain, [0, 0, 0], &quiet, Bootstrap),
            (
                Flags { is_alone: true, ..plain },
                [0, 0, 0],
                &quiet,
                Wait(BootstrapObstacle::Listening),
            ),
            (Flags { joins: true, ..plain }, [0, 0, 0], &called, Join),
            (plain, [0, 0, 0], &called, Wait(BootstrapObstacle::Member(&2))),
            (restores, [0, 0, 0], &called, Bootstrap),
            (restores, [0, 1, 0], &called, Wait(BootstrapObstacle::Disputed)),
            (plain, [0, 1, 1], &called, Exit),
            (plain, [1, 1, 0], &called, Resume),
            (repairs, [1, 1, 0], &called, Rejoin),
            (repairs, [0, 0, 2], &called, Exit),
        ] {
            let responses = Responses {
                asked: 2,
                know_this_store: this,
                know_another_store: another,
                exclude_it: excluded,
            };
            let peers = Peers { responses, evidence, listened: Duration::ZERO };
            assert_eq!(choose(flags, peers), expected, "{flags:?} {responses:?}");
        }
    }
}
