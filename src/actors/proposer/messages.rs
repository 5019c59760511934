//! The messages that the client APIs and background tasks send to a CASPaxos proposer actor, and
//! the clients that wait for the results.
//!
//! A node may run several proposers (*shards*), each for a part of the keys. Only the first shard
//! times TTLs and serves watches, so commands on other shards' keys consult it. A *lease* is a
//! key's TTL, and a *countdown* is its remaining time.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use actix::Message;
use caspaxos::{Countdown, Lease, Leases, ObserverSettings};
use kv::v2::{Failure, Indexed, Node, Ttl, Watch};
use kv::{Key, KeyListing, KeyResponse, RequestError, Scope};
use peer::CountdownPage;
use service::Permit;
use service::consensus::handoff::Inbox;
use service::limits::admission::Admission;
use service::redis::registers::Operation;
use service::v2::subscription::Sink;
use tokio::sync::oneshot;

/// A client's operation on one key. If its client disconnects, a write may still take effect but is
/// not retried.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct Submit {
    pub key: Key,
    pub(crate) operation: Operation,
    pub timeout: Duration,
    pub answer: oneshot::Sender<Result<(KeyResponse, Leases), RequestError>>,
    /// Counts the command as in flight. `None` for a backup, which limits its own concurrency.
    pub permit: Option<Permit>,
    /// The key's expired TTLs (*leases*), from the first shard, which times all leases. The
    /// receiver first deletes the key if it still has one of them. Empty when sent to the first
    /// shard.
    pub overdue: Vec<Lease>,
}

/// Keys that will probably be written soon, so that the proposer can prepare them.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct ExpectWrites(pub Vec<Key>);

/// Makes a proposer take commands from this inbox.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct OpenInbox(pub Inbox<Submit>);

/// Asks a proposer to list keys.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct List {
    /// The prefix of the keys to list.
    pub prefix: String,
    /// Whether to return every record, or only check that one exists.
    pub scope: Scope,
    /// How long the listing may go without progress before it fails.
    pub timeout: Duration,
    /// Receives the listed records, or the reason why the listing failed.
    pub answer: oneshot::Sender<Result<KeyListing, RequestError>>,
    /// Counts the listing against the limit on work in flight, until it has a response.
    pub permit: Permit,
}

/// The expiry state that the first shard, which times all TTLs, shares with other threads.
#[derive(Default)]
pub(crate) struct Published {
    /// Whether the cluster's feature level allows TTLs, directories and watches.
    pub is_enabled: AtomicBool,
    /// The number of keys whose TTL is being timed.
    pub tracked: AtomicU64,
    /// The number of keys that this proposer has expired.
    pub expired: AtomicU64,
    /// Whether a key's TTL has run out, or is about to.
    pub expires_soon: AtomicBool,
    /// How long the most overdue key has waited for its deletion to start, in milliseconds.
    pub expiry_lag_ms: AtomicU64,
    /// The time that the clocks of a majority of the acceptors have reached.
    pub time: super::wall_time::MajorityTime,
}

/// Makes a proposer expire keys and serve watches.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct StartObserving {
    pub settings: ObserverSettings,
    pub own_acceptor: Option<caspaxos::AcceptorId>,
    pub published: Arc<Published>,
}

/// Asks for the remaining time of a lease, which is a key's TTL.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct Remaining {
    pub key: Key,
    pub lease: Lease,
    pub answer: oneshot::Sender<Ttl>,
}

/// Asks which leases of a key have run out.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct Overdue {
    pub key: Key,
    pub answer: oneshot::Sender<Vec<Lease>>,
}

/// Asks for one page of remaining TTLs, and the key after which the next page starts.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct ListCountdowns {
    pub after: Option<Key>,
    pub answer: oneshot::Sender<CountdownPage>,
}

/// Passes a proposer the keys' remaining TTLs, as another node has reported them.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct LearnCountdowns(pub Vec<Countdown>);

/// Asks the first shard to start timing a lease that a command set at another shard, and to fill
/// in the remaining times.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct TimeLeases {
    pub key: Key,
    pub leases: Leases,
    pub answer: oneshot::Sender<Leases>,
}

/// Starts a watch of etcd's v2 API, whose events go to `sink`.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct StartWatch {
    pub watch: Watch,
    pub sink: Sink,
    pub answer: oneshot::Sender<Result<Indexed<()>, Failure>>,
}

pub(crate) struct Watcher {
    pub sink: Sink,
    /// Receives the result of starting the watch; `None` once that has been sent.
    pub answer: Option<oneshot::Sender<Result<Indexed<()>, Failure>>>,
    /// How many times in a row delivery has found the client's queue without room.
    pub retries: u32,
    pub awaits_retry: bool,
}

type DirectorySender = oneshot::Sender<Result<Indexed<Vec<Node>>, RequestError>>;

/// Lists a directory with its TTLs, so that a watch can resume from the result.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct ListDirectory {
    pub name: String,
    pub admission: Admission,
    pub answer: DirectorySender,
}

/// The client of a listing.
pub(crate) enum ListingClient {
    Records(oneshot::Sender<Result<KeyListing, RequestError>>),
    Directory { name: String, connection: u64, answer: DirectorySender },
}

impl ListingClient {
    pub fn is_closed(&self) -> bool {
        match self {
            ListingClient::Records(answer) => answer.is_closed(),
            ListingClient::Directory { answer, .. } => answer.is_closed(),
        }
    }
}
