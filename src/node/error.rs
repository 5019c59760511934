//! Startup errors and their exit codes.

use std::io;
use std::net::SocketAddr;
use std::ops::RangeInclusive;

use acceptor_store::{ConfigurationFileError, RedisError, StoreError};
use caspaxos::AcceptorId;
use config::OldData;
use raft::ReplicaId;
use storage::OpenError;

/// The exit code for a disk that has failed (`EX_IOERR` of sysexits).
pub(super) const DISK_STATUS: i32 = 74;

/// Why a node failed to start. The message says what to change.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A listener's address cannot be used.
    #[error("listen.{listener}: {address} cannot be used: {error}; {}", remedy(.address, .error))]
    Listen {
        /// The listener's name.
        listener: &'static str,
        /// The address that could not be bound.
        address: SocketAddr,
        /// The operating system's error.
        error: io::Error,
    },
    /// The certificates or the users cannot be used.
    #[error("{0}")]
    Security(String),
    /// An acceptor's store cannot be opened.
    #[error("acceptor {acceptor}: {error}")]
    Store {
        /// The acceptor that owns the store.
        acceptor: AcceptorId,
        /// Why opening the store failed.
        error: OpenError,
    },
    /// An acceptor's Redis server is unsafe: it may lose acknowledged writes.
    #[error("acceptor {acceptor}: {error}")]
    Redis {
        /// The acceptor that keeps its data in that Redis server.
        acceptor: AcceptorId,
        /// Why the Redis server failed the startup check.
        error: RedisError,
    },
    /// The proposer's saved configuration cannot be read.
    #[error(transparent)]
    Configuration(ConfigurationFileError),
    /// A thread cannot be started.
    #[error("a thread for {of} cannot be started: {error}")]
    Thread {
        /// The component that needs the thread.
        of: String,
        /// The operating system's error.
        error: io::Error,
    },
    /// A replica's store cannot be opened.
    #[error("replica {id}: {error}")]
    ReplicaStore {
        /// The replica that owns the store.
        id: ReplicaId,
        /// Why opening the store failed.
        error: OpenError,
    },
    /// A replica's data is corrupt.
    #[error(
        "replica {id}: {error}; its data cannot be trusted any more: remove it from the cluster \
         (curl -X DELETE http://ANOTHER-MEMBER/{id}), then add a new member with an id that was \
         never used and no data, which gets everything from its peers"
    )]
    ReplicaData {
        /// The replica that must be replaced.
        id: ReplicaId,
        /// The error from reading the replica's store.
        error: StoreError,
        /// Whether the cause is an I/O error.
        is_io: bool,
    },
    /// A replica can neither join nor bootstrap a cluster.
    #[error("the replica cannot join or bootstrap a cluster: {0}")]
    Stranger(String),
    /// A replica failed to start.
    #[error("replica {id}: {error}")]
    Replica {
        /// The ID of this node's replica.
        id: ReplicaId,
        /// The error that the Raft layer reported.
        error: raft::StartError,
    },
    /// The node found data in the format of an old release (commit 900dea8), which needs migration.
    #[error(transparent)]
    OldData(OldData),
}

impl StartError {
    /// Describes a corrupt store. Omits the remedy, which depends on the server binary.
    pub fn damage(&self) -> Option<String> {
        match self {
            StartError::Store { error, .. } | StartError::ReplicaStore { error, .. } => match error
            {
                OpenError::Failed { directory, why } | OpenError::Io { directory, why } => {
                    Some(format!("{directory}: {why}"))
                }
                _ => None,
            },
            StartError::ReplicaData { error, .. } => Some(error.to_string()),
            _ => None,
        }
    }

    /// Returns exit code 74 if the store failed because of an I/O error. For corrupt data it
    /// returns `None`, because the manual lists that under the exit codes 1 and 2.
    pub(crate) fn disk_status(&self) -> Option<i32> {
        match self {
            StartError::Store { error: OpenError::Io { .. }, .. }
            | StartError::ReplicaStore { error: OpenError::Io { .. }, .. }
            | StartError::ReplicaData { is_io: true, .. } => Some(DISK_STATUS),
            _ => None,
        }
    }

    /// The error message without the remedy, for a member that will repair itself.
    pub(super) fn cause(&self) -> String {
        self.damage().unwrap_or_else(|| self.to_string())
    }
}

/// Linux's default range of ephemeral ports, which outgoing connections use.
const OUTGOING_PORTS: RangeInclusive<u16> = 32768..=60999;

/// Returns advice for an address that could not be bound.
fn remedy(address: &SocketAddr, error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::AddrInUse if OUTGOING_PORTS.contains(&address.port()) => {
            "stop the process that listens there; if there is none, an outgoing connection is \
             using the port: try again, or choose one below 32768"
        }
        io::ErrorKind::AddrInUse => {
            "stop the process that listens there, or choose another address"
        }
        io::ErrorKind::AddrNotAvailable => {
            "this machine has no such address: choose one that `ip address` shows, or 0.0.0.0 for \
             all of them"
        }
        io::ErrorKind::PermissionDenied => {
            "the user who runs the node may not use it: choose a port from 1024"
        }
        _ => "choose another address",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_exit_code_follows_the_cause_and_not_the_message() {
        let status = |error| StartError::ReplicaStore { id: 1, error }.disk_status();
        assert_eq!(status(OpenError::Io { directory: "d".into(), why: "new".into() }), Some(74));
        let why = io::Error::from_raw_os_error(5).to_string();
        assert_eq!(status(OpenError::Failed { directory: "d".into(), why }), None);
    }
}
