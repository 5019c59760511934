//! The etcd v3 keyspace of a Raft replica. `V3` is the handle through which the services use it.
//!
//! Read this file first, then `v3/requests.rs`, which has one method per etcd request.
//!
//! A write goes through `prepare`, which encodes it as a *proposal* for the Raft log, then
//! `await_admission` and `submit`. A read starts at `prepare_read`. A *permit* counts a request
//! against the node's limit on requests in flight. The *quota* limits the size of the stored data,
//! and the *feature level* is a cluster-wide number that is raised once all members support newer
//! features.

mod auth;
mod compaction;
pub mod decoding;
mod errors;
mod feed;
mod health_facts;
mod leases;
pub mod locks;
mod metrics;
mod quota;
mod reads;
mod requests;
mod times;
mod watches;

use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use config::{ApiConfig, ReportedVersion};
use etcd_proto::times::TimeMark;
use etcd_proto::{Code, Error, ResponseHeader};
use identity::{ClusterId, OwnCluster};
use mvcc::{Command, Output, Proposal, Reader, RequestLimits, Status};
use raft::{LogCommand, OVERSIZE_LEVEL, Replica, ReplicaId, to_v3_output};
use tokio::sync::oneshot;
use tokio::time::timeout;

pub use self::auth::login::{Login, Requirement};
use self::auth::passwords::Passwords;
use self::errors::explain;
pub use self::errors::{try_another_member, v3_error};
pub use self::feed::{FeedSettings, V3Feed};
use self::leases::Leases;
pub use self::metrics::COUNTERS;
pub use self::watches::WatchStream;
use self::watches::Watches;
use crate::clients::Holder;
use crate::consensus::failed_proposals::FAILED_PROPOSALS;
use crate::consensus::handoff::{self, Handoff, Inbox};
use crate::consensus::raft_loop::RaftLoop;
use crate::limits::admission::{Admission, Admitter};
use crate::limits::permit::Permit;
use crate::limits::quota_users::InFlight;
use crate::memory::{Encoding, Reserved};
use crate::node::context::Context;

/// A read that handles more bytes than this leaves the event loop, and restarts on another thread.
const INLINE_BYTES: usize = 32 << 10;

/// Each stored key, up to `MAX_TIMED_KEYS`, extends a write's timeout by this (to etcd's 7 s in
/// all), because the write may delete all keys, or wait behind one that does.
const TIME_PER_KEY: Duration = Duration::from_micros(4);
const MAX_TIMED_KEYS: u64 = 1_000_000;

/// Validates, admits and runs v3 requests, on any event loop. Callers check the node's own access
/// rules (the *users file*) and the feature level. A handle has all permissions, unless it comes
/// from `acting_for`.
#[derive(Clone)]
pub struct V3 {
    member: Arc<Member>,
    caller: Caller,
    /// The encoding in which the caller sends responses.
    encoding: Encoding,
}

#[derive(Clone)]
enum Caller {
    /// The member itself, which may do everything.
    Member,
    Client(Arc<Login>),
}

/// A message to the replica actor: leases that one client renews together.
pub struct Renew {
    v3: V3,
    holder: Holder,
    ids: Vec<i64>,
    reply: oneshot::Sender<Vec<Result<i64, Error>>>,
}

/// The state that all handles on this node share.
struct Member {
    raft: RaftLoop,
    id: ReplicaId,
    cluster: OwnCluster,
    feed: V3Feed,
    admitter: Arc<Admitter>,
    renewals: Handoff<Renew>,
    passwords: Passwords,
    /// Whether the oldest history is discarded when space runs short.
    fits_history: AtomicBool,
    /// The size of the largest write that is waiting for room in the quota.
    awaited_bytes: AtomicU64,
    /// The size of the latest write that the quota rejected. An admitted write resets it to 0.
    rejected_bytes: AtomicU64,
    /// The last revision without a stored time, and when this member first saw it.
    untimed: Mutex<Option<TimeMark>>,
}

impl V3 {
    /// The replica that holds the keyspace.
    pub fn replica(&self) -> &Replica {
        self.member.raft.replica()
    }

    /// The revisions and counts that this replica has applied.
    pub fn status(&self) -> Status {
        self.replica().state().v3_status()
    }

    /// The header of a response from this member.
    pub fn header(&self, revision: i64) -> ResponseHeader {
        let cluster_id = self.member.cluster.get().map_or(0, ClusterId::number);
        let raft_term = self.replica().term();
        ResponseHeader { cluster_id, member_id: self.member_id(), revision, raft_term }
    }

    /// Runs a command. Once it is admitted, dropping the future does not cancel it.
    pub async fn execute(&self, command: Command) -> Result<Output, Error> {
        Ok(self.propose(self.prepare(&command)?).await?.0)
    }

    /// Waits until this replica has applied all writes that completed before the call.
    pub async fn catch_up(&self) -> Result<(), Error> {
        self.prepare_read(false).await.map(drop)
    }
}

impl V3 {
    /// Returns a handle and an inbox for the replica actor, which must run on the current thread.
    pub fn new(
        raft: RaftLoop,
        cluster: OwnCluster,
        feed: V3Feed,
        admitter: Arc<Admitter>,
    ) -> (Self, Inbox<Renew>) {
        let (renewals, inbox) = handoff::channel();
        let id = raft.replica().metrics().id;
        let api = &admitter.context.config.api;
        let member = Member {
            id,
            raft,
            cluster,
            feed,
            renewals,
            passwords: Passwords::new(admitter.context.clone(), api.bcrypt_cost),
            admitter,
            fits_history: AtomicBool::default(),
            untimed: Mutex::default(),
            awaited_bytes: AtomicU64::default(),
            rejected_bytes: AtomicU64::default(),
        };
        let member = Arc::new(member);
        (V3 { member, caller: Caller::Member, encoding: Encoding::Protobuf }, inbox)
    }

    /// Opens a watch stream for the caller.
    pub fn open_watch(&self) -> WatchStream {
        self.watches().open(self.encoding)
    }

    /// Returns this handle for a caller that sends its responses in `encoding`.
    pub fn with_encoding(self, encoding: Encoding) -> V3 {
        V3 { encoding, ..self }
    }

    pub fn raft(&self) -> &RaftLoop {
        &self.member.raft
    }

    fn api(&self) -> &ApiConfig {
        &self.context().config.api
    }

    /// The etcd version that this member reports to its clients.
    pub fn reported_version(&self) -> ReportedVersion {
        self.api().reported_version.unwrap_or_default()
    }

    pub fn request_limits(&self) -> RequestLimits {
        let (default, highest) = (RequestLimits::DEFAULT, RequestLimits::HIGHEST);
        RequestLimits {
            bytes: self.api().max_request_bytes.unwrap_or(default.bytes).min(highest.bytes),
            ops: self.api().max_txn_ops.unwrap_or(default.ops).min(highest.ops),
        }
    }

    pub fn member_id(&self) -> ReplicaId {
        self.member.id
    }

    pub fn watches(&self) -> &Watches {
        &self.member.feed.watches
    }

    pub fn leases(&self) -> &Leases {
        &self.member.feed.leases
    }

    /// Catches up if that is likely to succeed, for requests that must also work without a quorum.
    pub async fn try_catch_up(&self) -> Result<(), Error> {
        if self.replica().hears_leader() && !self.replica().rejects_entries() {
            let _ = self.as_member().catch_up().await;
        }
        self.readmit_login().await
    }

    /// Reads one lease linearizably.
    pub async fn read_lease<T: Send + 'static>(
        &self,
        read: impl Fn(&V3, &Reader) -> Result<T, Error> + Send + Sync + 'static,
    ) -> Result<Reserved<T>, Error> {
        self.read(self.prepare_read(false).await?, &self.context().memory().read_responses, read)
            .await
    }

    /// Like `read_lease`, for a list of leases or their keys. `read` must check the budget.
    pub async fn list_leases<T: Send + 'static>(
        &self,
        read: impl Fn(&V3, &Reader) -> Result<T, Error> + Send + Sync + 'static,
    ) -> Result<Reserved<T>, Error> {
        // Catch up, then release the command permit: the memory budget bounds a large read.
        drop(self.prepare_read(false).await?);
        self.read_large(&self.context().memory().read_responses, Arc::new(read)).await
    }

    pub fn context(&self) -> &Context {
        &self.member.admitter.context
    }

    /// Validates and encodes a command. Fails if its client may not add this much data, unless a
    /// compaction needs this write's new revision before it can free memory.
    fn prepare(&self, command: &Command) -> Result<Proposal, Error> {
        let proposal = Proposal::within(command, self.request_limits())
            .map_err(|error| self.with_real_limit(command, error))?;
        match self.admit_cost(command) {
            Err(error) if !self.replica().unblocks_compaction(&proposal) => Err(error),
            _ => Ok(proposal),
        }
    }

    /// Names the effective size limit in a "too large" error, but only if the configured limit was
    /// capped. Otherwise the text stays etcd's, because clients match it.
    fn with_real_limit(&self, command: &Command, error: Error) -> Error {
        let bytes = self.request_limits().bytes;
        let is_lowered = self.api().max_request_bytes > Some(bytes)
            && matches!(command, Command::Put(_) | Command::Txn(_) | Command::DeleteRange(_));
        if error != Error::RequestTooLarge || !is_lowered {
            return error;
        }
        Error::new(error.code(), format!("{error}; --max-request-bytes is capped at {bytes}"))
    }

    async fn propose(&self, proposal: Proposal) -> Result<(Output, Permit), Error> {
        let in_flight = self.await_admission(&proposal).await?;
        self.propose_admitted(proposal, in_flight).await
    }

    /// Checks a proposal against the feature level and the quota. This may wait for a compaction,
    /// so the caller must not hold the view from `pin_v3`, which keeps history from being freed. If
    /// several users share the quota, the result counts the write against its user until it is
    /// dropped.
    async fn await_admission(&self, proposal: &Proposal) -> Result<Option<InFlight>, Error> {
        // Check the level on this node, since a leader on an earlier release gives no clear error.
        let level = || self.replica().state().feature_level().require(OVERSIZE_LEVEL);
        if proposal.is_oversized() && level().is_err() {
            Box::pin(self.catch_up()).await?;
            level().map_err(|low| Error::new(Code::FailedPrecondition, low.to_string()))?;
        }
        let in_flight = match self.shares_quota(proposal) {
            true => Box::pin(self.await_share(proposal)).await?,
            false => None,
        };
        let admitted = match self.exceeds_quota(proposal) {
            false => Ok(()),
            true if self.fits_history() => Box::pin(self.await_quota(proposal)).await,
            true => Err(Box::pin(self.report_quota()).await),
        };
        self.note_admission(proposal, admitted.is_ok());
        admitted.map(|()| in_flight)
    }

    async fn propose_admitted(
        &self,
        proposal: Proposal,
        in_flight: Option<InFlight>,
    ) -> Result<(Output, Permit), Error> {
        match self.submit(self.signed(&proposal), in_flight).await {
            // Rejected for lack of a user: auth was enabled meanwhile. Catch up and sign it again.
            Err(Error::UserEmpty) => {
                Box::pin(self.catch_up()).await?;
                Box::pin(self.submit(self.signed(&proposal), None)).await
            }
            result => result,
        }
    }

    async fn submit(
        &self,
        proposal: Proposal,
        in_flight: Option<InFlight>,
    ) -> Result<(Output, Permit), Error> {
        // Large values in flight must not hold up lease renewals or deletions.
        let is_light = !proposal.may_grow() && proposal.size_bytes() < INLINE_BYTES;
        let bytes = if is_light { 0 } else { proposal.size_bytes() };
        let Admission { permit, timeout, .. } =
            self.member.admitter.admit(bytes).await.map_err(v3_error)?;
        if let Some(write) = in_flight {
            permit.hold(write);
        }
        let timeout = timeout + TIME_PER_KEY * self.status().keys.min(MAX_TIMED_KEYS) as u32;
        let executed = self.member.raft.execute(LogCommand::V3(proposal), timeout, permit).await;
        let explain = |rejection| explain(self.replica(), rejection);
        let (executed, permit) = executed.map_err(explain)?;
        let output = to_v3_output(executed).map_err(explain)??;
        crate::clients::amend_audit(|entry| entry.revision = Some(output.revision));
        Ok((output, permit))
    }

    /// Admits a read, and waits until the applied state is recent enough. As in etcd, a
    /// *serializable* read may be stale, and any other read is linearizable.
    async fn prepare_read(&self, is_serializable: bool) -> Result<Permit, Error> {
        let Admission { permit, timeout, .. } =
            self.member.admitter.admit(0).await.map_err(v3_error)?;
        if is_serializable && self.replica().has_caught_up() {
            return Ok(permit);
        }
        let caught_up = self.member.raft.catch_up(timeout, permit).await;
        let caught_up = caught_up.inspect_err(|_| COUNTERS.failed_reads.inc());
        let permit = caught_up.map_err(|rejection| explain(self.replica(), rejection))?;
        self.readmit_login().await.map(|()| permit)
    }

    /// Like `prepare_read`, for a read at `revision`. If that revision is not applied here yet,
    /// even a serializable read first tries to catch up, as the client may have it from another
    /// member. It must work without a quorum, so it tries for only a quarter of the timeout.
    async fn prepare_read_at(&self, is_serializable: bool, revision: i64) -> Result<Permit, Error> {
        if is_serializable && revision > 0 && revision > self.status().revision {
            let catch_up = timeout(self.context().timeout() / 4, self.try_catch_up());
            Box::pin(catch_up).await.unwrap_or(Ok(()))?;
        }
        self.prepare_read(is_serializable).await
    }

    async fn read_blocking<T: Send + 'static>(
        &self,
        permit: Permit,
        read: impl FnOnce(&Reader) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let v3 = self.clone();
        let read = self.context().blocking(permit, move || read(&v3.reader(usize::MAX)));
        read.await.map_err(v3_error)?
    }

    fn reader(&self, budget_bytes: usize) -> Reader {
        let mut reader = self.replica().state().v3();
        reader.set_budget(budget_bytes);
        reader
    }
}
