//! `Service`, the layer between the client APIs and a consensus protocol. Start at `submit_within`,
//! which checks a command against the free memory, waits for admission, and sends it to the
//! `Backend`. What only Raft offers is in `raft.rs`.
//!
//! *Admission* limits the requests in flight: an admitted request holds a *permit* until it ends. A
//! *listing* reads many keys, and has a separate limit. "v2" and "v3" are etcd's two APIs.

mod import;
mod probe;
mod raft;
mod v2;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use kv::{
    Command, Consistency, Key, KeyListing, KeyResponse, MAX_LISTING_BYTES, RequestError, Scope,
    Submission,
};

pub use self::import::ImportMode;
pub use self::raft::{MemberView, RaftBackend};
use crate::limits::admission::{self, Admission, Admitter};
use crate::limits::permit::Permit;
use crate::node::context::{self, Context};
use crate::node::quorum_monitor::QuorumMonitor;
use crate::redis::registers::{Operation, Proposers, Registers};
use crate::v2::keyspace::Keyspace;
use crate::v2::subscription::Subscriptions;
use crate::v3::V3;

/// The client APIs' handle to a consensus protocol. It limits how many commands are in flight, and
/// passes them on.
#[derive(Clone)]
pub struct Service {
    pub backend: Backend,
    /// The event queues of this node's v2 watchers.
    subscriptions: Arc<Subscriptions>,
    /// Tracks whether a quorum has responded recently.
    pub quorum: Arc<QuorumMonitor>,
    pub admitter: Arc<Admitter>,
    /// Whether the client APIs reject requests until the cluster has been restored.
    pub awaits_restore: bool,
    /// Where this node listens for Redis clients, which it reports to other nodes that ask.
    pub redis_address: Option<SocketAddr>,
}

/// The protocol that orders a service's commands.
#[derive(Clone)]
pub enum Backend {
    Caspaxos(Arc<dyn CaspaxosBackend>),
    Raft(RaftBackend),
}

/// A node's proposers, which also serve the v2 keys.
pub trait CaspaxosBackend: Proposers + Keyspace {}

impl<T: Proposers + Keyspace> CaspaxosBackend for T {}

impl Service {
    /// The maximum number of commands in flight. Further commands wait.
    pub const MAX_COMMANDS: usize = admission::MAX_COMMANDS;
    /// The maximum number of concurrent listings. Each may hold tens of MiB.
    const MAX_LISTINGS: usize = admission::MAX_LISTINGS;
    /// How long a command may take by default, and each page of a listing.
    pub const REQUEST_TIMEOUT: Duration = context::DEFAULT_REQUEST_TIMEOUT;

    pub fn new(backend: Backend, admitter: Arc<Admitter>) -> Self {
        Service {
            backend,
            subscriptions: Subscriptions::new(admitter.context.clone()),
            quorum: Arc::default(),
            admitter,
            awaits_restore: false,
            redis_address: None,
        }
    }

    pub fn raft(&self) -> Option<&RaftBackend> {
        match &self.backend {
            Backend::Caspaxos(_) => None,
            Backend::Raft(raft) => Some(raft),
        }
    }

    /// The etcd v3 keyspace; `None` unless the protocol is Raft.
    pub fn v3(&self) -> Option<V3> {
        Some(self.raft()?.v3.clone())
    }

    /// The keys of the Redis API, whose requests fail on Raft.
    pub fn registers(&self) -> Registers {
        let proposers = match &self.backend {
            Backend::Caspaxos(proposers) => Some(proposers.clone() as Arc<dyn Proposers>),
            Backend::Raft(_) => None,
        };
        let admitter = self.admitter.clone();
        Registers { admitter, proposers, awaits_restore: self.awaits_restore }
    }

    fn keyspace(&self) -> &dyn Keyspace {
        match &self.backend {
            Backend::Caspaxos(proposers) => &**proposers,
            Backend::Raft(raft) => &*raft.keys,
        }
    }

    pub fn context(&self) -> &Arc<Context> {
        &self.admitter.context
    }

    /// Runs a command on one key, with a timeout that grows with the size of its value.
    pub async fn submit(
        &self,
        key: Key,
        submission: impl Into<Submission>,
    ) -> Result<KeyResponse, RequestError> {
        let submission = submission.into();
        let timeout = self.context().timeout_for(submission.size_bytes());
        self.submit_within(key, submission, timeout).await
    }

    /// Runs a command with the given timeout.
    pub async fn submit_within(
        &self,
        key: Key,
        submission: impl Into<Submission>,
        timeout: Duration,
    ) -> Result<KeyResponse, RequestError> {
        let submission = submission.into();
        let cost = submission.command.cost(key.as_str().len());
        let cost = self.admit_write(key.as_str(), cost).await?;
        let admission = self.admitter.admit_within(submission.size_bytes(), timeout).await?;
        let answer = self.send(key, submission, admission).await?;
        // Refund the client's memory charge if the key existed already.
        self.settle(cost, answer.outcome.before.is_live());
        Ok(answer)
    }

    async fn send(
        &self,
        key: Key,
        submission: Submission,
        admission: Admission,
    ) -> Result<KeyResponse, RequestError> {
        match &self.backend {
            Backend::Caspaxos(proposers) => {
                Ok(proposers.run(key, Operation::Plain(submission), admission).await?.0)
            }
            Backend::Raft(raft) => {
                raft.keys.raft.submit(key, submission, admission).await?.unless_refused()
            }
        }
    }

    /// Reads a key: from the local replica if a stale read is possible, or else through a quorum.
    pub async fn get(
        &self,
        key: Key,
        consistency: Consistency,
    ) -> Result<KeyResponse, RequestError> {
        match self.raft().map(RaftBackend::replica) {
            Some(replica) if consistency == Consistency::Stale && replica.has_caught_up() => {
                self.admitter.check_open()?;
                replica.state().get(&key)
            }
            _ => self.submit(key, Command::Get).await,
        }
    }

    /// Lists the live records under a prefix, and passes them to `render` on a blocking thread,
    /// because they may total tens of MiB.
    pub async fn list<T: Send + 'static>(
        &self,
        prefix: String,
        consistency: Consistency,
        render: impl FnOnce(KeyListing) -> T + Send + 'static,
    ) -> Result<T, RequestError> {
        let permit = self.admitter.scan_permit(MAX_LISTING_BYTES).await?;
        let admission = self.scan_admission(permit.clone());
        let listed =
            self.keyspace().list_records(prefix, Scope::All, consistency, admission).await?;
        self.context().blocking(permit, move || render(listed)).await
    }

    /// Whether a live record may exist under a prefix. Only `false` is certain.
    pub async fn has_any(
        &self,
        prefix: String,
        consistency: Consistency,
    ) -> Result<bool, RequestError> {
        let admission = self.scan_admission(self.admitter.admit(0).await?.permit);
        let listed = self.keyspace().list_records(prefix, Scope::Any, consistency, admission);
        Ok(!listed.await?.records.is_empty())
    }

    /// The admission for a listing. Connection 0 means that it is tied to no client connection.
    fn scan_admission(&self, permit: Permit) -> Admission {
        Admission { timeout: self.context().timeout(), permit, connection: 0 }
    }

    /// Rejects all new requests and ends all watches. Requests in flight continue.
    pub fn close(&self) {
        self.admitter.close();
        self.quorum.stop();
        self.subscriptions.close_all();
    }

    /// Waits until no request is in flight, for at most `timeout`.
    pub async fn drained(&self, timeout: Duration) {
        self.admitter.drained(timeout).await;
    }

    pub fn in_flight(&self) -> health::status::InFlight {
        let (value_bytes, max_value_bytes) = self.admitter.values.in_use();
        health::status::InFlight {
            commands: self.admitter.commands.used(),
            max_commands: Self::MAX_COMMANDS,
            listings: self.admitter.listings.used(),
            max_listings: Self::MAX_LISTINGS,
            waiting: self.admitter.queue.waiting(),
            rejected: self.admitter.queue.rejected(),
            value_bytes,
            max_value_bytes,
            watchers: self.watch_counts().watchers,
            watch_events: self.watch_counts().events,
            dropped_watchers: self.watch_counts().dropped,
            ttl_keys: self.ttl_counts().tracked,
            expired_keys: self.ttl_counts().expired,
        }
    }
}
