//! The etcd v3 keyspace of a Raft replica, as the services use it.

mod auth;
mod auto_compaction;
mod contenders;
mod counters;
mod errors;
mod feed;
mod leases;
mod login;
mod pages;
mod passwords;
mod quota;
mod range_parts;
mod reads;
mod renewals;
mod requests;
mod tokens;
mod watches;
mod withdrawal;

use std::sync::Arc;
use std::time::Duration;

use etcd_proto::{Code, Error, ResponseHeader};
use futures::future::BoxFuture;
use mvcc::{Command, Output, Proposal, Reader, RequestLimits, Status};
use tokio::task::spawn_blocking;

pub(crate) use self::counters::COUNTERS;
use self::errors::explain;
pub use self::errors::v3_error;
pub(crate) use self::feed::V3Feed;
use self::leases::Leases;
pub(crate) use self::login::{Login, Requirement};
use self::passwords::Passwords;
use self::tokens::Tokens;
pub(crate) use self::watches::WatchStream;
use self::watches::Watches;
use super::failed_proposals::FAILED_PROPOSALS;
use super::permit::Permit;
use super::raft_loop::RaftLoop;
use crate::config::EtcdOptions;
use crate::identity::{ClusterId, OwnCluster};
use crate::kv::Refusal;
use crate::raft::{MachineCommand, OVERSIZE_LEVEL, Replica, ReplicaId, to_v3_output};

/// A read that handles more than this starts over on the blocking pool.
const INLINE_BYTES: usize = 32 << 10;

/// A write may be, or wait behind, a deletion of all keys. Its timeout grows with their number,
/// up to etcd's 7 s.
const TIME_PER_KEY: Duration = Duration::from_micros(4);
const MAX_TIMED_KEYS: u64 = 1_000_000;

/// Bounds the work in flight.
pub(super) trait Limits: Send + Sync + 'static {
    /// Admits a request of this size, and returns how long it may wait for a quorum.
    fn admit_request(&self, bytes: usize) -> BoxFuture<'_, Result<(Permit, Duration), Refusal>>;

    /// The same if that takes no waiting, which saves an allocation.
    fn try_admit_request(&self, bytes: usize) -> Option<(Permit, Duration)>;

    /// Waits until an admitted request may read much.
    fn admit_large_read(&self) -> BoxFuture<'_, Result<Permit, Refusal>>;
}

/// Validates, admits and runs v3 requests. Callers check the users file and the feature level, and
/// may poll its futures on any event loop. Unless it acts for a client, it may do everything.
#[derive(Clone)]
pub struct V3(Arc<Member>, Option<Arc<Login>>);

struct Member {
    raft: RaftLoop,
    id: ReplicaId,
    cluster: OwnCluster,
    feed: V3Feed,
    limits: Box<dyn Limits>,
    etcd: Arc<EtcdOptions>,
    tokens: Tokens,
    passwords: Passwords,
}

impl V3 {
    pub(super) fn new(
        raft: RaftLoop,
        cluster: OwnCluster,
        feed: V3Feed,
        etcd: Arc<EtcdOptions>,
        limits: impl Limits,
    ) -> Self {
        let id = raft.replica().metrics().id;
        let member = Member {
            id,
            raft,
            cluster,
            feed,
            limits: Box::new(limits),
            tokens: Tokens::new(id, etcd.auth_token_ttl),
            passwords: Passwords::new(etcd.bcrypt_cost),
            etcd,
        };
        V3(Arc::new(member), None)
    }

    /// The replica that holds the keyspace.
    pub fn replica(&self) -> &Replica {
        self.0.raft.replica()
    }

    /// Runs work on the replica's own event loop: see [`RaftLoop::run`].
    pub(crate) fn on_loop<T, Work>(
        &self,
        work: Work,
    ) -> impl Future<Output = Result<T, Refusal>> + use<T, Work>
    where
        T: Send + 'static,
        Work: AsyncFnOnce(Replica) -> T + Send + 'static,
    {
        self.0.raft.run(work)
    }

    pub(crate) fn request_limits(&self) -> RequestLimits {
        let (default, highest) = (RequestLimits::DEFAULT, RequestLimits::HIGHEST);
        RequestLimits {
            bytes: self.0.etcd.max_request_bytes.unwrap_or(default.bytes).min(highest.bytes),
            ops: self.0.etcd.max_txn_ops.unwrap_or(default.ops).min(highest.ops),
        }
    }

    pub(crate) fn member_id(&self) -> ReplicaId {
        self.0.id
    }

    pub(crate) fn watches(&self) -> &Watches {
        &self.0.feed.watches
    }

    pub(crate) fn leases(&self) -> &Leases {
        &self.0.feed.leases
    }

    /// The revisions and counts that this replica has applied.
    pub fn status(&self) -> Status {
        self.replica().state().v3_status()
    }

    /// The header of a response from this member.
    pub fn header(&self, revision: i64) -> ResponseHeader {
        let cluster_id = self.0.cluster.get().map_or(0, ClusterId::number);
        let raft_term = self.replica().term();
        ResponseHeader { cluster_id, member_id: self.member_id(), revision, raft_term }
    }

    /// Runs a command. Once it is admitted, dropping the future does not cancel it.
    pub async fn execute(&self, command: Command) -> Result<Output, Error> {
        Ok(self.propose(Proposal::within(&command, self.request_limits())?).await?.0)
    }

    /// Waits until this replica has applied all writes that completed before the call.
    pub async fn catch_up(&self) -> Result<(), Error> {
        self.prepare_read(false).await.map(drop)
    }

    /// Catches up if that is likely to succeed, for requests that must also work without a quorum.
    pub(crate) async fn try_catch_up(&self) -> Result<(), Error> {
        if self.replica().hears_leader() && !self.replica().state().is_disk_full() {
            let _ = self.as_member().catch_up().await;
        }
        self.readmit_login().await
    }

    /// Reads leases linearizably, on the blocking pool because their lists may be long.
    pub(crate) async fn read_leases<T: Send + 'static>(
        &self,
        read: impl Fn(&Reader) -> T + Send + Sync + 'static,
    ) -> Result<T, Error> {
        let read = Arc::new(move |reader: &Reader| Ok(read(reader)));
        self.read_blocking(self.prepare_read(false).await?, usize::MAX, read).await
    }

    async fn admit(&self, bytes: usize) -> Result<(Permit, Duration), Error> {
        match self.0.limits.try_admit_request(bytes) {
            Some(admitted) => Ok(admitted),
            None => self.0.limits.admit_request(bytes).await.map_err(v3_error),
        }
    }

    async fn propose(&self, proposal: Proposal) -> Result<(Output, Permit), Error> {
        // A leader of an earlier release could not say what is wrong.
        let level = || self.replica().state().feature_level().require(OVERSIZE_LEVEL);
        if proposal.is_oversized() && level().is_err() {
            Box::pin(self.catch_up()).await?;
            level().map_err(|low| Error::new(Code::FailedPrecondition, low.to_string()))?;
        }
        if self.exceeds_quota(&proposal) {
            return Err(Box::pin(self.report_quota()).await);
        }
        match self.submit(self.signed(&proposal)).await {
            // It had no effect, and this member may not have known that it needed a user.
            Err(Error::UserEmpty) => {
                Box::pin(self.catch_up()).await?;
                Box::pin(self.submit(self.signed(&proposal))).await
            }
            result => result,
        }
    }

    async fn submit(&self, proposal: Proposal) -> Result<(Output, Permit), Error> {
        // Large values in flight must not hold up lease renewals or deletions.
        let is_light = !proposal.may_grow() && proposal.size_bytes() < INLINE_BYTES;
        let bytes = if is_light { 0 } else { proposal.size_bytes() };
        let (permit, timeout) = self.admit(bytes).await?;
        let timeout = timeout + TIME_PER_KEY * self.status().keys.min(MAX_TIMED_KEYS) as u32;
        let executed = self.0.raft.execute(MachineCommand::V3(proposal), timeout, permit).await;
        let explain = |refusal| explain(self.replica(), refusal);
        let (executed, permit) = executed.map_err(explain)?;
        let output = to_v3_output(executed).map_err(explain)??;
        crate::clients::amend_audit(|entry| entry.revision = Some(output.revision));
        Ok((output, permit))
    }

    /// Admits a read, and waits until the applied state is recent enough.
    async fn prepare_read(&self, is_serializable: bool) -> Result<Permit, Error> {
        let (permit, timeout) = self.admit(0).await?;
        if is_serializable && self.replica().has_caught_up() {
            return Ok(permit);
        }
        let caught_up = self.0.raft.catch_up(timeout, permit).await;
        let caught_up = caught_up.inspect_err(|_| COUNTERS.failed_reads.inc());
        let permit = caught_up.map_err(|refusal| explain(self.replica(), refusal))?;
        self.readmit_login().await.map(|()| permit)
    }

    async fn read_blocking<T: Send + 'static>(
        &self,
        permit: Permit,
        budget_bytes: usize,
        read: Arc<impl Fn(&Reader) -> Result<T, Error> + Send + Sync + 'static>,
    ) -> Result<T, Error> {
        let v3 = self.clone();
        let task = spawn_blocking(move || {
            let _permit = permit;
            read(&v3.reader(budget_bytes))
        });
        task.await.map_err(|_| Error::Stopped)?
    }

    fn reader(&self, budget_bytes: usize) -> Reader {
        let mut reader = self.replica().state().v3();
        reader.set_budget(budget_bytes);
        reader
    }
}
