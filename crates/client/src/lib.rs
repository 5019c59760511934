//! Clients for etcd's v2 keys API and its v3 API. Read `connection/mod.rs` first.
//!
//! Most programs want a [`Handle`], which tasks and threads can share. It runs the types below on
//! a thread of its own. The crate's `README.md` has a first program.
//!
//! A [`Connection`] is one TCP connection that sends one request at a time. An error closes it, and
//! the next request opens a new one. Responses are typed: a [`KeyNode`], a [`Conflict`], "not
//! found", or a [`ClientError`] that knows whether the request may have taken effect. Both the
//! duration of a request and the size of a response are bounded.
//!
//! A mutation with an unknown outcome is retried with the same `Idempotency-Key`, at the same or
//! another node, until its outcome is known or the [`Retries`] run out. The client first checks
//! that the nodes honor that header.
//!
//! A [`Watcher`] follows a key or a directory, and a [`Lock`] contends for a lock or an
//! election. Both fail over between nodes. `examples/coordination.rs` uses them.
//!
//! The client also works with etcd, but there it does not retry a mutation with an unknown outcome.
//! Only an [`Operator`] uses the admin listener of gryadka nodes.
//!
//! [`v3`] is a separate client for the gRPC API.

#![warn(missing_docs)]

mod cluster_pin;
mod connection;
mod endpoint;
mod entry;
mod error;
mod handle;
mod operator;
mod response;
mod retries;
mod security;
pub mod v3;

pub use cluster_pin::ClusterPin;
pub use connection::{
    Change, ChangeKind, Connection, Expected, Leader, Lease, Lock, LockLost, Pages, Watcher,
};
pub use endpoint::{BadEndpoint, Endpoint};
pub use entry::Entry;
pub use error::{ClientError, ErrorKind, StatedOutcome};
pub use handle::{Handle, LockHandle, WatchHandle};
pub use net::tls::{Files as TlsFiles, Tls, TlsError};
pub use operator::{Operator, OperatorError};
pub use response::{Conflict, ConflictReason, KeyNode, Written};
pub use retries::Retries;
pub use security::{
    Bounds, Security, TOKEN_VARIABLE, http_client, peer_url, secure, tls_generation,
};
#[doc(hidden)]
pub use {
    connection::{BootInstant, LeaseKeeper},
    security::{handshake_settings, http_client_to},
};

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;

/// The maximum size of a response, in bytes. The response to a write has the new and the previous
/// value, of up to 1 MiB each, and JSON may escape each of their bytes as six.
pub const MAX_ANSWER_BYTES: usize = 13 << 20;
