//! How a client speaks to a node: etcd's v2 keys API over one connection.
//!
//! A [`Connection`] is one TCP connection that sends one request at a time;
//! an error closes it, and the next request opens a new one. What a node
//! answers becomes a type: a [`KeyNode`], a [`Conflict`], "not found", or a
//! [`ClientError`] that knows whether the request may have taken effect.
//! Everything is bounded: the time of a request and the bytes of an answer.
//!
//! A mutation of unknown outcome is asked for again under the same
//! `Idempotency-Key`, here or at another node, until its outcome is known or
//! [`Retries`] run out. That works where the nodes heed the header, which they
//! are asked for first.
//!
//! A [`Watcher`] follows a key or a directory, and a [`Lock`] contends for a lock or an
//! election. Both fail over between nodes. `examples/coordination.rs` uses them.
//!
//! Nothing else of that is particular to gryadka: a real etcd is spoken to
//! alike, and never asked again. Only an [`Operator`] speaks to the admin
//! listener of our own nodes.
//!
//! [`v3`] is a separate client for the gRPC API.

mod answer;
mod cluster;
mod connection;
mod destination;
mod distance;
mod endpoint;
mod entry;
mod error;
mod operator;
mod peer_stream;
mod progress;
mod retries;
mod security;
mod tcp_info;
pub mod v3;

pub use ::tls::{Files as TlsFiles, Tls, TlsError};
pub use answer::{Conflict, ConflictReason, KeyNode, Written};
pub use cluster::ClusterPin;
pub use connection::{
    Change, ChangeKind, Connection, Expected, Leader, Lease, Lock, LockLost, Pages, Watcher,
};
pub use endpoint::{BadEndpoint, Endpoint};
pub use entry::Entry;
pub use error::{ClientError, ErrorKind, StatedOutcome};
pub use operator::{Operator, OperatorError};
pub use retries::Retries;
pub use security::{
    Bounds, Security, TOKEN_VARIABLE, http_client, peer_url, secure, tls_generation,
};
#[doc(hidden)]
pub use {
    connection::{Moment, Tenure},
    destination::Destination,
    peer_stream::{Io, PeerStream},
    progress::Progress,
    security::{http_client_to, keep_peer_schemes},
};

/// The longest answer that is read, in bytes. One to a change shows a value of a megabyte
/// and the one before it, and JSON may write each of their bytes in six.
pub const MAX_ANSWER_BYTES: usize = 13 << 20;
