//! The errors of a proposer, as people read them.

use std::fmt;

use super::{AcceptorId, Epoch, UnsafeConfiguration};
use identity::ClusterId;
use kv::Refusal;

/// Why a command has no outcome.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Failure {
    /// The command took no effect and never will.
    #[error("no quorum of acceptors answered in time; nothing was changed")]
    Failed,
    /// The command may have taken effect, or may do so later.
    #[error("no quorum of acceptors confirmed the change in time; it may have been made")]
    Unknown,
    /// There is no quorum without acceptors whose disks are full; nothing was changed.
    #[error("no space is left on the disk of {}", Names(.0))]
    Full(Vec<AcceptorId>),
}

impl From<Failure> for Refusal {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Failed => Refusal::Failed(failure.to_string()),
            Failure::Unknown => Refusal::Unknown(failure.to_string()),
            Failure::Full(_) => Refusal::Full(failure.to_string()),
        }
    }
}

/// Why a step was not made.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ReconfigurationError {
    /// It would not be safe, or is a step from another configuration.
    #[error(transparent)]
    Unsafe(#[from] UnsafeConfiguration),
    /// This proposer makes another one.
    #[error("another configuration change is in progress; try again later")]
    Busy,
    /// An acceptor that is to be added holds data.
    #[error("acceptor {0} holds registers of an earlier membership; wipe it first")]
    NotEmpty(AcceptorId),
    /// An acceptor that is to be added is one of another cluster.
    #[error(
        "acceptor {id} belongs to another cluster, {held}, and this one is {ours}; nothing was \
         changed: if the acceptor's data is no longer needed, stop its node, remove its data \
         directory (or flush its Redis), and start it again"
    )]
    OtherCluster {
        /// The acceptor.
        id: AcceptorId,
        /// Its cluster.
        held: ClusterId,
        /// That of the proposer.
        ours: ClusterId,
    },
    /// An acceptor that is to be added knows a newer configuration than all members.
    #[error(
        "acceptor {0} belonged to an earlier cluster with the same name; nothing was changed: \
         stop its node, remove its data directory (or flush its Redis), and start it again"
    )]
    Foreign(AcceptorId),
    /// An earlier step was decided and cannot be finished now.
    #[error(
        "version {} of the configuration was decided earlier and must take effect first, but too \
         few of its acceptors are available (missing: {}); start them",
        .epoch.0, Names(.silent)
    )]
    Unfinished {
        /// Its version.
        epoch: Epoch,
        /// Those that do not serve.
        silent: Vec<AcceptorId>,
    },
    /// An acceptor that is to be added does not answer; nothing was changed.
    #[error("acceptor {0} does not answer; nothing was changed: start it")]
    Unreachable(AcceptorId),
    /// Those that serve are no quorum of this configuration, or of the next one.
    #[error(
        "no quorum of acceptors is available (missing: {}); nothing was changed: start them",
        Names(.0)
    )]
    NoQuorum(Vec<AcceptorId>),
    /// The proposer does not know its cluster yet.
    #[error("this node has not bootstrapped or joined a cluster yet; nothing was changed")]
    NotFounded,
    /// No quorum answered; nothing was changed.
    #[error("no quorum of acceptors answered in time; nothing was changed")]
    Failed,
    /// Nobody knows yet whether it is made.
    #[error("no quorum of acceptors confirmed the change in time; it may still take effect")]
    Unknown,
}

/// Why a proposer does not know its cluster.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Unidentified {
    /// Not everybody has answered who must.
    #[error(
        "bootstrapping a cluster needs all of its acceptors, and there is no answer from {}; \
         start them",
        Names(.0)
    )]
    Silent(Vec<AcceptorId>),
    /// Two acceptors belong to different clusters.
    #[error(
        "acceptor {} belongs to cluster {} and acceptor {} to cluster {}; one of them has the \
         data of another cluster: stop it, remove its data directory (or flush its Redis) if that \
         data is no longer needed, and add it as a new acceptor",
        .0.0, .0.1, .1.0, .1.1
    )]
    TwoClusters((AcceptorId, ClusterId), (AcceptorId, ClusterId)),
    /// A quorum belongs to another cluster than the proposer was of before.
    #[error(
        "this node belongs to cluster {previous}, according to configuration.json in its data \
         directory, but acceptor {acceptor} and others in its configuration belong to cluster \
         {held}; correct its deployment file (acceptors, data_dir), or restore the right data \
         directory; remove its data directory only to move this node to the other cluster"
    )]
    OtherCluster {
        /// One of the quorum.
        acceptor: AcceptorId,
        /// Its cluster.
        held: ClusterId,
        /// That of the proposer.
        previous: ClusterId,
    },
    /// An acceptor was founded with another configuration.
    #[error(
        "acceptor {acceptor} belongs to a cluster that was bootstrapped with {founded}, but this \
         node's deployment file says {given}; write the same acceptors and quorums into the \
         deployment files of all proposers"
    )]
    OtherConfiguration {
        /// The acceptor.
        acceptor: AcceptorId,
        /// What it was founded with, as text.
        founded: String,
        /// What this proposer was given, as text.
        given: String,
    },
    /// Acceptors are empty whose cluster was founded.
    #[error(
        "acceptor {holder} belongs to the existing cluster {cluster}, which has no quorum because \
         the data of {} is missing or damaged; restore that data, or go on from what is left with \
         `gryadkactl recover`. Removing the data of all acceptors starts an empty cluster",
        Names(.empty)
    )]
    Lost {
        /// One that belongs to the cluster.
        holder: AcceptorId,
        /// The cluster.
        cluster: ClusterId,
        /// Those that belong to none.
        empty: Vec<AcceptorId>,
    },
    /// All acceptors are empty, and the proposer was of a cluster before.
    #[error(
        "this node belongs to cluster {cluster}, according to configuration.json in its data \
         directory, but the data of {} is missing; restore that data, or remove the data of all \
         nodes to bootstrap a new cluster",
        Names(.empty)
    )]
    AllLost {
        /// The cluster.
        cluster: ClusterId,
        /// The acceptors.
        empty: Vec<AcceptorId>,
    },
    /// An acceptor belongs to no cluster and holds registers.
    #[error("acceptor {0} belongs to no cluster, yet holds registers; wipe it or remove its data")]
    NotEmpty(AcceptorId),
    /// Two acceptors have one store.
    #[error(
        "acceptors {0} and {1} are one and the same store; give each a store (or a Redis) of its \
         own"
    )]
    OneStore(AcceptorId, AcceptorId),
}

/// Acceptors in a sentence.
struct Names<'a>(pub &'a [AcceptorId]);

impl fmt::Display for Names<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<String> = self.0.iter().map(|id| format!("acceptor {id}")).collect();
        f.write_str(&names.join(", "))
    }
}
