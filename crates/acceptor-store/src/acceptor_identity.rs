//! The acceptor that owns a data directory.

use caspaxos::AcceptorId;
use storage::Owner;

/// The acceptor whose registers a directory holds.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AcceptorIdentity {
    /// The name of the acceptor's cluster.
    pub cluster: String,
    /// The acceptor's ID within that cluster.
    pub acceptor: AcceptorId,
}

impl From<AcceptorIdentity> for Owner {
    fn from(identity: AcceptorIdentity) -> Self {
        Owner::acceptor(identity.cluster, identity.acceptor.to_string())
    }
}
