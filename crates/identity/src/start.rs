//! How a member starts, given its directory, its flags and its peers' responses. No I/O and no clock.
//!
//! All servers and the simulators ask [`decide`] when they have opened the directory. Most starts
//! end there. A member with a new store asks again each time it has heard from its peers.
//!
//! 1. **The directory counts for more than the flags**, which describe only the first start.
//! 2. **A lost store is never replaced silently.** The member may have voted with it. It returns
//!    through a repair, which a quorum of the others admits, or it exits.
//! 3. **One peer cannot make a member exit**, because that peer may have the wrong directory itself.
//! 4. **A member bootstraps only without any [sign](crate::signs) of an existing cluster.**

use std::time::Duration;

use crate::signs::{Obstacle, Signs};

/// What a member has found in its data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Store {
    /// The store belongs to a cluster.
    Member,
    /// The store belongs to no cluster, and the directory records no earlier one.
    New,
    /// The store belongs to no cluster, but an earlier one in this directory did.
    Emptied,
    /// The store holds etcd's data, and belongs to no cluster yet.
    Converted,
    /// The store is corrupt, or cannot be read.
    Damaged,
    /// The store is locked, forbidden, too new or another member's.
    Unusable,
}

/// What the operator has set.
#[derive(Clone, Copy, Debug, Default)]
pub struct Flags {
    pub self_repair: bool,
    /// Whether it is the only member, by its last record of the members or else by its flags.
    pub is_alone: bool,
    /// Whether it has a peer listener, where an existing cluster could call it.
    pub can_be_called: bool,
    /// Whether it is to be added to a running cluster.
    pub joins: bool,
    /// Whether a restore or a recovery is to replace the existing cluster.
    pub replaces_cluster: bool,
}

/// How many peers say what about this member.
#[derive(Clone, Copy, Debug, Default)]
pub struct Responses {
    /// How many were asked, including those that have not responded.
    pub asked: usize,
    /// Their cluster knows the random nonce of its present store.
    pub know_this_store: usize,
    /// Their cluster knows it with another nonce.
    pub know_another_store: usize,
    /// Their cluster does not list it.
    pub exclude_it: usize,
}

/// What a member has learned from its peers.
pub struct Peers<'a, Peer> {
    pub responses: Responses,
    pub signs: &'a Signs<Peer>,
    /// How long it has listened for calls.
    pub listened: Duration,
}

/// The ways of starting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Start<Peer> {
    /// It goes on as a member, once a quorum has confirmed that its store is current.
    Resume,
    /// It runs without its store, until the others have confirmed that they can replace it.
    Repair,
    /// It has its new store admitted in place of the lost one.
    Rejoin,
    /// It asks a running cluster to note it as the member that was added.
    Join,
    /// It takes part in the bootstrap of a new cluster.
    Bootstrap,
    /// It cannot decide without its peers.
    AskPeers,
    Wait(Obstacle<Peer>),
    /// Only an operator may decide about its data.
    Exit,
}

/// The decision before any peer has been asked.
pub fn decide_locally(store: Store, flags: Flags) -> Start<&'static ()> {
    decide(store, flags, None)
}

/// Decides how a member starts.
pub fn decide<Peer: Ord>(
    store: Store,
    flags: Flags,
    peers: Option<Peers<'_, Peer>>,
) -> Start<&Peer> {
    let can_be_repaired = flags.self_repair && !flags.is_alone;
    let Peers { responses, signs, listened } = match (store, peers) {
        (Store::Member, _) => return Start::Resume,
        (Store::Converted, _) => return Start::Bootstrap,
        (Store::Damaged, _) if can_be_repaired => return Start::Repair,
        (Store::Damaged | Store::Unusable, _) => return Start::Exit,
        (Store::Emptied, _) if can_be_repaired => return Start::Rejoin,
        (Store::New | Store::Emptied, None) => return Start::AskPeers,
        (Store::New | Store::Emptied, Some(peers)) => peers,
    };
    let objections = responses.know_another_store + responses.exclude_it;
    if responses.know_another_store > 0 && flags.self_repair {
        Start::Rejoin
    } else if responses.know_this_store > 0 {
        Start::Resume
    } else if 2 * objections > responses.asked {
        Start::Exit
    } else if objections > 0 {
        Start::Wait(Obstacle::Disputed)
    } else if flags.joins {
        Start::Join
    } else if flags.replaces_cluster {
        Start::Bootstrap
    } else {
        let listens = flags.is_alone && flags.can_be_called;
        signs.obstacle(listens, listened).map_or(Start::Bootstrap, Start::Wait)
    }
}

#[cfg(test)]
mod tests {
    use super::Start::*;
    use super::*;
    use crate::signs::Observation;

    #[test]
    fn the_directory_decides_unless_the_store_is_new() {
        let repairs = Flags { self_repair: true, ..Flags::default() };
        let alone = Flags { is_alone: true, ..repairs };
        for (store, expected) in [
            (Store::Member, [Resume, Resume, Resume]),
            (Store::New, [AskPeers, AskPeers, AskPeers]),
            (Store::Emptied, [AskPeers, Rejoin, AskPeers]),
            (Store::Converted, [Bootstrap, Bootstrap, Bootstrap]),
            (Store::Damaged, [Exit, Repair, Exit]),
            (Store::Unusable, [Exit, Exit, Exit]),
        ] {
            let found = [Flags::default(), repairs, alone].map(|it| decide_locally(store, it));
            assert_eq!(found, expected, "{store:?}");
        }
    }

    #[test]
    fn a_new_store_bootstraps_only_without_an_objection_or_a_sign() {
        let plain = Flags { can_be_called: true, ..Flags::default() };
        let repairs = Flags { self_repair: true, ..plain };
        let restores = Flags { replaces_cluster: true, ..plain };
        let (quiet, mut called) = (Signs::default(), Signs::default());
        called.observe(2, Observation::Member);
        for (flags, [this, another, excluded], signs, expected) in [
            (plain, [0, 0, 0], &quiet, Bootstrap),
            (Flags { is_alone: true, ..plain }, [0, 0, 0], &quiet, Wait(Obstacle::Listening)),
            (Flags { joins: true, ..plain }, [0, 0, 0], &called, Join),
            (plain, [0, 0, 0], &called, Wait(Obstacle::Member(&2))),
            (restores, [0, 0, 0], &called, Bootstrap),
            (restores, [0, 1, 0], &called, Wait(Obstacle::Disputed)),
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
            let peers = Peers { responses, signs, listened: Duration::ZERO };
            assert_eq!(decide(Store::New, flags, Some(peers)), expected, "{flags:?} {responses:?}");
        }
    }
}
