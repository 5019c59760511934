//! A proposer's errors, with messages for clients and operators.

use identity::ClusterId;
use kv::{NO_EFFECT, RequestError};

use crate::configuration::{AcceptorId, Epoch, UnsafeConfiguration};

/// Why a command has no outcome.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Failure {
    /// The command took no effect and never will.
    #[error("no quorum of acceptors answered in time{NO_EFFECT}")]
    Failed,
    /// The command may have taken effect, or may do so later.
    #[error("no quorum of acceptors confirmed the change in time; it may have been made")]
    Unknown,
    /// Every quorum needs one of these acceptors, whose disks are full. Nothing was changed.
    #[error("no space is left on the disk of {}", names(.0))]
    Full(Vec<AcceptorId>),
}

impl From<Failure> for RequestError {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Failed => RequestError::Failed(failure.to_string()),
            Failure::Unknown => RequestError::Unknown(failure.to_string()),
            Failure::Full(_) => RequestError::Full(failure.to_string()),
        }
    }
}

/// Why a configuration step failed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ReconfigurationError {
    /// The step is unsafe, or is based on a configuration other than the active one.
    #[error(transparent)]
    Unsafe(#[from] UnsafeConfiguration),
    /// This proposer is already performing another step.
    #[error("another configuration change is in progress; try again later")]
    Busy,
    /// An acceptor that is to be added holds data.
    #[error("acceptor {0} holds registers of an earlier membership; wipe it first")]
    NotEmpty(AcceptorId),
    /// An acceptor that is to be added belongs to another cluster.
    #[error(
        "acceptor {id} belongs to another cluster, {held}, and this one is {ours}; nothing was \
         changed: if the acceptor's data is no longer needed, stop its node, remove its data \
         directory (or flush its Redis), and start it again"
    )]
    OtherCluster {
        /// The acceptor that was to be added.
        id: AcceptorId,
        /// The cluster that the acceptor belongs to.
        held: ClusterId,
        /// The proposer's cluster.
        ours: ClusterId,
    },
    /// An acceptor that is to be added knows a newer configuration than all members.
    #[error(
        "acceptor {0} belonged to an earlier cluster with the same name{NO_EFFECT}: \
         stop its node, remove its data directory (or flush its Redis), and start it again"
    )]
    Foreign(AcceptorId),
    /// An earlier step was decided and cannot be finished now.
    #[error(
        "version {} of the configuration was decided earlier and must take effect first, but too \
         few of its acceptors are available (missing: {}); start them",
        .epoch.0, names(.silent)
    )]
    Unfinished {
        /// The configuration version that the earlier step decided.
        epoch: Epoch,
        /// The acceptors that are unavailable.
        silent: Vec<AcceptorId>,
    },
    /// An acceptor that is to be added does not answer; nothing was changed.
    #[error("acceptor {0} does not answer{NO_EFFECT}: start it")]
    Unreachable(AcceptorId),
    /// The available acceptors are not a quorum of the current or of the next configuration.
    #[error(
        "no quorum of acceptors is available (missing: {}){NO_EFFECT}: start them",
        names(.0)
    )]
    NoQuorum(Vec<AcceptorId>),
    /// The proposer does not know its cluster yet.
    #[error("this node has not bootstrapped or joined a cluster yet{NO_EFFECT}")]
    NotFounded,
    /// No quorum answered; nothing was changed.
    #[error("no quorum of acceptors answered in time{NO_EFFECT}")]
    Failed,
    /// The step may or may not take effect.
    #[error("no quorum of acceptors confirmed the change in time; it may still take effect")]
    Unknown,
}

/// Why a proposer does not know its cluster.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Unidentified {
    /// These acceptors must respond, but have not.
    #[error(
        "bootstrapping a cluster needs all of its acceptors, and there is no answer from {}; \
         start them",
        names(.0)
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
    /// A quorum belongs to a different cluster than the one that the proposer has recorded.
    #[error(
        "this node belongs to cluster {previous}, according to configuration.json in its data \
         directory, but acceptor {acceptor} and others in its configuration belong to cluster \
         {held}; correct its deployment file (acceptors, data_dir), or restore the right data \
         directory; remove its data directory only to move this node to the other cluster"
    )]
    OtherCluster {
        /// An acceptor in that quorum.
        acceptor: AcceptorId,
        /// The cluster that the quorum belongs to.
        held: ClusterId,
        /// The proposer's recorded cluster.
        previous: ClusterId,
    },
    /// An acceptor was bootstrapped with a different configuration.
    #[error(
        "acceptor {acceptor} belongs to a cluster that was bootstrapped with {founded}, but this \
         node's deployment file says {given}; write the same acceptors and quorums into the \
         deployment files of all proposers"
    )]
    OtherConfiguration {
        /// The acceptor whose configuration differs.
        acceptor: AcceptorId,
        /// The configuration that it was bootstrapped with, as text.
        founded: String,
        /// This proposer's configuration, as text.
        given: String,
    },
    /// The cluster exists, but too many of its acceptors are empty to form a quorum.
    #[error(
        "acceptor {holder} belongs to the existing cluster {cluster}, which has no quorum because \
         the data of {} is missing or damaged; restore that data, or go on from what is left with \
         `gryadkactl recover`. Removing the data of all acceptors starts an empty cluster",
        names(.empty)
    )]
    Lost {
        /// An acceptor that belongs to the cluster.
        holder: AcceptorId,
        /// The ID of the existing cluster.
        cluster: ClusterId,
        /// The acceptors that belong to no cluster.
        empty: Vec<AcceptorId>,
    },
    /// All acceptors are empty, but the proposer has recorded a cluster.
    #[error(
        "this node belongs to cluster {cluster}, according to configuration.json in its data \
         directory, but the data of {} is missing; restore that data, or remove the data of all \
         nodes to bootstrap a new cluster",
        names(.empty)
    )]
    AllLost {
        /// The cluster that the proposer has recorded.
        cluster: ClusterId,
        /// The configuration's acceptors, none of which has data.
        empty: Vec<AcceptorId>,
    },
    /// An acceptor belongs to no cluster and holds registers.
    #[error("acceptor {0} belongs to no cluster, yet holds registers; wipe it or remove its data")]
    NotEmpty(AcceptorId),
    /// Two acceptors share the same store.
    #[error(
        "acceptors {0} and {1} are one and the same store; give each a store (or a Redis) of its \
         own"
    )]
    OneStore(AcceptorId, AcceptorId),
}

/// Formats a list of acceptors for a message.
fn names(acceptors: &[AcceptorId]) -> String {
    let names: Vec<String> = acceptors.iter().map(|id| format!("acceptor {id}")).collect();
    names.join(", ")
}
