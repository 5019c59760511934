//! `Service`, the layer between the client APIs and a consensus protocol: the messages to the
//! protocol's actor, local reads, and the limits on requests in flight. Start at `submit_within`,
//! which checks a command against the free memory, waits for admission, and sends it.

mod import;
mod probe;
mod v2;

use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use actix::{Message, Recipient};
use config::EtcdOptions;
use identity::{FeatureLevel, Raise};
use kv::{
    Command, Consistency, Key, KeyListing, KeyResponse, MAX_LISTING_BYTES, RequestError, Scope,
    Submission,
};
use raft::{ChangeError, Changed, MemberChange};
use tokio::sync::oneshot;

pub use self::import::ImportMode;
use crate::consensus::handoff::Handoff;
use crate::consensus::local_view::{LocalView, MemberView};
use crate::consensus::raft_loop::{RaftLoop, Task};
use crate::limits::admission::{self, Admission, Admitter};
use crate::limits::permit::Permit;
use crate::node::context::{self, Context};
use crate::node::quorum_monitor::QuorumMonitor;
use crate::redis::registers::{Proposers, Registers};
use crate::v2::keyspace::Keyspace;
use crate::v2::raft_keyspace::ReplicaKeyspace;
use crate::v2::subscription::Subscriptions;
use crate::v3::V3;

const STOPPED: &str = "the node stopped before it had an answer";

/// A command for the protocol actor, with its reply channel and its admission permit.
/// If its client disconnects, a write may still take effect but is not retried.
#[derive(Message)]
#[rtype(result = "()")]
pub struct Submit {
    /// The key that the command reads or changes.
    pub key: Key,
    /// The command, and the request ID that deduplicates its retries, if it has one.
    pub submission: Submission,
    /// How long the client waits.
    pub timeout: Duration,
    /// Receives the command's result, or the reason why it failed.
    pub answer: oneshot::Sender<Result<KeyResponse, RequestError>>,
    /// Counts the command against the limit on work in flight, until it has a response.
    pub permit: Permit,
}

/// Asks the protocol actor to list keys.
#[derive(Message)]
#[rtype(result = "()")]
pub struct List {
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

/// A membership change, for a protocol actor that supports it.
#[derive(Message)]
#[rtype(result = "()")]
pub struct ChangeMembers {
    /// The change to make.
    pub change: MemberChange,
    /// How long the client waits.
    pub timeout: Duration,
    /// Receives the result of the change, or the reason why it failed.
    pub answer: oneshot::Sender<Result<Changed, ChangeError>>,
    /// Counts the change against the limit on work in flight, until it has a response.
    pub permit: Permit,
}

/// The client APIs' handle to a consensus protocol. It routes commands, limits how many are in
/// flight, and exposes the protocol's optional features.
#[derive(Clone)]
pub struct Service {
    route: Route,
    /// The actor that lists keys, or `None` in a simulator, which has no actors.
    list: Option<Recipient<List>>,
    replica: Option<Local>,
    keyspace: Option<Arc<dyn Keyspace>>,
    v3: Option<V3>,
    pub etcd: Arc<EtcdOptions>,
    subscriptions: Arc<Subscriptions>,
    pub quorum: Arc<QuorumMonitor>,
    pub admitter: Arc<Admitter>,
    proposers: Option<Arc<dyn Proposers>>,
    /// Whether the client APIs reject requests until the cluster has been restored.
    pub awaits_restore: bool,
    /// Where this node listens for Redis clients, which it reports to other nodes that ask.
    pub redis_address: Option<SocketAddr>,
    before_adding: Option<Arc<Precondition>>,
}

/// How commands on single keys reach the protocol. Several actors share the keys by [`shard_of`].
#[derive(Clone)]
enum Route {
    Mailboxes(Arc<[Recipient<Submit>]>),
    Proposers(Arc<[Handoff<Submit>]>),
    Replica(RaftLoop),
}

type Precondition = dyn Fn() -> Result<(), String> + Send + Sync;

/// The replica of this node, whose cluster can change its members while it runs.
#[derive(Clone)]
struct Local {
    view: Arc<dyn LocalView>,
    change: Recipient<ChangeMembers>,
}

impl Service {
    /// The maximum number of commands in flight. Further commands wait.
    pub const MAX_COMMANDS: usize = admission::MAX_COMMANDS;
    /// The maximum number of concurrent listings. Each may hold tens of MiB.
    const MAX_LISTINGS: usize = admission::MAX_LISTINGS;
    /// How long a command may take by default, and each page of a listing.
    pub const TIMEOUT: Duration = context::TIMEOUT;

    /// Creates a service for one or more protocol actors that shard the keys. The `list` actor
    /// lists the keys of all shards.
    pub fn new(submit: Vec<Recipient<Submit>>, list: Recipient<List>) -> Self {
        let admitter = Admitter::new(context::context());
        Service::with_route(Route::Mailboxes(submit.into()), Some(list), admitter)
    }

    /// Creates a service for a Raft replica, whose actor `list` lists the keys.
    pub fn for_replica(raft: RaftLoop, list: Recipient<List>) -> Self {
        Service::with_route(Route::Replica(raft), Some(list), Admitter::new(context::context()))
    }

    fn with_route(route: Route, list: Option<Recipient<List>>, admitter: Arc<Admitter>) -> Self {
        Service {
            route,
            list,
            replica: None,
            keyspace: None,
            v3: None,
            etcd: Arc::default(),
            subscriptions: Subscriptions::new(admitter.context.clone()),
            quorum: Arc::default(),
            admitter,
            proposers: None,
            awaits_restore: false,
            redis_address: None,
            before_adding: None,
        }
    }

    /// Returns a copy of this service that sends the commands on all keys to one actor.
    pub fn through(&self, submit: Recipient<Submit>) -> Self {
        Service { route: Route::Mailboxes([submit].into()), ..self.clone() }
    }

    /// Serves stale reads from this node's replica, and lets clients list and change the members.
    /// Without this call, all reads are linearizable and the membership is fixed.
    pub fn with_replica(self, view: Arc<dyn LocalView>, change: Recipient<ChangeMembers>) -> Self {
        Service { replica: Some(Local { view, change }), ..self }
    }

    /// The etcd v3 keyspace; `None` unless the protocol is Raft.
    pub fn v3(&self) -> Option<V3> {
        self.v3.clone()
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
        self.settle(cost, answer.outcome.before.is_live());
        Ok(answer)
    }

    /// Reads a key: from the local replica if a stale read is possible, or else through a quorum.
    pub async fn get(
        &self,
        key: Key,
        consistency: Consistency,
    ) -> Result<KeyResponse, RequestError> {
        match self.local_for(consistency) {
            Some(local) => {
                self.admitter.check_open()?;
                local.get(&key)
            }
            None => self.submit(key, Command::Get).await,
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
        match self.local_for(consistency).cloned() {
            Some(local) => {
                let list = move || local.list(&prefix, Scope::All).map(render);
                self.context().blocking(permit, list).await?
            }
            None => {
                let listed = self.list_with(prefix, Scope::All, permit.clone()).await?;
                self.context().blocking(permit, move || render(listed)).await
            }
        }
    }

    /// Whether a live record may exist under a prefix. Only `false` is certain.
    pub async fn has_any(
        &self,
        prefix: String,
        consistency: Consistency,
    ) -> Result<bool, RequestError> {
        let permit = self.admitter.admit(0).await?.permit;
        let listed = match self.local_for(consistency) {
            Some(local) => local.list(&prefix, Scope::Any),
            None => self.list_with(prefix, Scope::Any, permit).await,
        };
        Ok(!listed?.records.is_empty())
    }

    /// True when clients can see the members and change them.
    pub fn can_change_members(&self) -> bool {
        self.replica.is_some()
    }

    /// The members, ordered by ID, or `None` if membership is fixed.
    pub fn members(&self) -> Option<Vec<MemberView>> {
        self.replica.as_ref().map(|replica| replica.view.members())
    }

    /// Whether clients can find this node in the member list.
    pub fn is_shown(&self) -> bool {
        self.replica.as_ref().is_none_or(|replica| replica.view.show_this_node())
    }

    /// Changes the members, or returns `None` if membership is fixed.
    pub async fn change_members(
        &self,
        change: MemberChange,
    ) -> Option<Result<Changed, ChangeError>> {
        let replica = self.replica.as_ref()?;
        if matches!(change, MemberChange::Add { .. })
            && let Err(why) = self.may_add_member()
        {
            return Some(Err(ChangeError::Conflict(why)));
        }
        let Admission { timeout, permit, .. } = match self.admitter.admit(0).await {
            Ok(admitted) => admitted,
            Err(refusal) => return Some(Err(refusal.into())),
        };
        let (answer, result) = oneshot::channel();
        replica.change.do_send(ChangeMembers { change, timeout, answer, permit });
        let stopped = |_| Err(RequestError::Unknown(STOPPED.into()).into());
        Some(result.await.unwrap_or_else(stopped))
    }

    /// The protocol's state, or `None` if this node has no replica.
    pub fn state(&self) -> Option<serde_json::Value> {
        self.replica.as_ref().map(|replica| replica.view.describe())
    }

    /// A hash of all keys, or `None` if this node has no replica. It counts against the limit on
    /// listings.
    pub async fn hash(&self) -> Option<Result<serde_json::Value, RequestError>> {
        let view = self.replica.as_ref()?.view.clone();
        Some(match self.admitter.scan_permit(0).await {
            Ok(permit) => self.context().blocking(permit, move || view.hash()).await.flatten(),
            Err(refusal) => Err(refusal),
        })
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
}

impl Service {
    /// Serves a replica in a simulator. Listings of raw keys fail, because they need an actor.
    pub fn without_actors(keys: ReplicaKeyspace, admitter: Arc<Admitter>, v3: Option<V3>) -> Self {
        let service = Service::with_route(Route::Replica(keys.raft.clone()), None, admitter);
        Service { keyspace: Some(Arc::new(keys)), v3, ..service }
    }

    /// Serves a proposer in a simulator. Listings, TTLs and watches fail, as they need an actor.
    pub fn for_handoff(proposer: Handoff<Submit>, admitter: Arc<Admitter>) -> Self {
        Service::with_route(Route::Proposers([proposer].into()), None, admitter)
    }

    /// Serves CASPaxos's keys. `handoffs` has one queue per shard, in shard order.
    pub fn with_proposers(
        self,
        keys: Arc<impl Keyspace + Proposers + 'static>,
        handoffs: Vec<Handoff<Submit>>,
    ) -> Self {
        let route = Route::Proposers(handoffs.into());
        Service { route, keyspace: Some(keys.clone()), proposers: Some(keys), ..self }
    }

    /// Serves Raft's keys.
    pub fn with_raft(self, keys: Arc<dyn Keyspace>, v3: V3) -> Self {
        Service { keyspace: Some(keys), etcd: v3.options().clone(), v3: Some(v3), ..self }
    }

    pub fn registers(&self) -> Registers {
        let admitter = self.admitter.clone();
        let proposers = self.proposers.clone();
        Registers { admitter, proposers, awaits_restore: self.awaits_restore }
    }

    pub fn context(&self) -> &Context {
        &self.admitter.context
    }

    pub fn level_due(&self) -> Option<FeatureLevel> {
        self.replica.as_ref()?.view.level_due()
    }

    pub fn replica_level(&self) -> FeatureLevel {
        self.replica.as_ref().map(|replica| replica.view.feature_level()).unwrap_or_default()
    }

    pub async fn raise(&self, raise: Raise) -> Result<(), ChangeError> {
        let v3 = self.v3.as_ref().ok_or(RequestError::Failed("this node has no replica".into()))?;
        let _admitted = self.admitter.admit(0).await?;
        v3.raft().ask(Self::TIMEOUT, |reply| Task::Raise(raise, reply)).await?
    }

    /// Runs an export on a thread that may block, once the replica is up to date.
    pub async fn export(
        &self,
        export: impl FnOnce(&dyn LocalView) -> Result<u64, RequestError> + Send + 'static,
    ) -> Option<Result<u64, RequestError>> {
        let view = self.replica.as_ref()?.view.clone();
        let permit = match self.admitter.scan_permit(0).await {
            Ok(permit) => permit,
            Err(refusal) => return Some(Err(refusal)),
        };
        // Read an arbitrary key linearizably, which applies all acknowledged writes here first.
        let any = Key::try_from("any").expect("a name");
        if let Err(refusal) = self.submit(any, Command::Get).await {
            return Some(Err(refusal));
        }
        Some(self.context().blocking(permit, move || export(&*view)).await.flatten())
    }

    /// Lets members be added through this node only while `check` passes.
    pub fn check_before_adding_members(
        &mut self,
        check: impl Fn() -> Result<(), String> + Send + Sync + 'static,
    ) {
        self.before_adding = Some(Arc::new(check));
    }

    /// Whether this node could work with another member; the error says what it needs.
    pub fn may_add_member(&self) -> Result<(), String> {
        self.before_adding.as_ref().map_or(Ok(()), |check| check())
    }

    pub fn replica_status(&self) -> Option<health::status::ReplicaStatus> {
        self.state().as_ref().map(health::status::read)
    }

    pub fn under_way(&self) -> health::status::InFlight {
        let (value_bytes, most_value_bytes) = self.admitter.values.in_use();
        health::status::InFlight {
            commands: self.admitter.commands.used(),
            most_commands: Self::MAX_COMMANDS,
            listings: self.admitter.listings.used(),
            most_listings: Self::MAX_LISTINGS,
            waiting: self.admitter.queue.waiting(),
            rejected: self.admitter.queue.rejected(),
            value_bytes,
            most_value_bytes,
            watchers: self.watch_counts().watchers,
            watch_events: self.watch_counts().events,
            dropped_watchers: self.watch_counts().dropped,
            ttl_keys: self.ttl_counts().tracked,
            expired_keys: self.ttl_counts().expired,
        }
    }

    async fn send(
        &self,
        key: Key,
        submission: Submission,
        admission: Admission,
    ) -> Result<KeyResponse, RequestError> {
        let Admission { timeout, permit, .. } = admission;
        let is_read = submission.is_read();
        let message = |key, submission, permit| {
            let (answer, result) = oneshot::channel();
            (Submit { key, submission, timeout, answer, permit }, result)
        };
        let result = match &self.route {
            Route::Replica(raft) => Ok(raft.submit(key, submission, timeout, permit).await),
            Route::Proposers(handoffs) => {
                let (submit, result) = message(key, submission, permit);
                let handoff = &handoffs[shard_of(&submit.key, handoffs.len())];
                handoff.send(submit);
                handoff.wait(result).await
            }
            Route::Mailboxes(actors) => {
                let (submit, result) = message(key, submission, permit);
                actors[shard_of(&submit.key, actors.len())].do_send(submit);
                result.await
            }
        };
        match result {
            Ok(result) => result?.unless_refused(),
            Err(_) if is_read => Err(RequestError::Stopped(STOPPED.into())),
            Err(_) => Err(RequestError::Unknown(STOPPED.into())),
        }
    }

    async fn list_with(
        &self,
        prefix: String,
        scope: Scope,
        permit: Permit,
    ) -> Result<KeyListing, RequestError> {
        let (answer, result) = oneshot::channel();
        let timeout = self.context().timeout();
        let actor = self.list.as_ref().ok_or_else(|| RequestError::Stopped(STOPPED.into()))?;
        actor.do_send(List { prefix, scope, timeout, answer, permit });
        result.await.unwrap_or_else(|_| Err(RequestError::Stopped(STOPPED.into())))
    }

    fn local_for(&self, consistency: Consistency) -> Option<&Arc<dyn LocalView>> {
        let view = &self.replica.as_ref()?.view;
        (consistency == Consistency::Stale && view.serves_stale_reads()).then_some(view)
    }
}

/// Returns the index of the shard that serves `key`, out of `shards`.
pub fn shard_of(key: &Key, shards: usize) -> usize {
    if shards == 1 {
        return 0;
    }
    let mut hasher = DefaultHasher::new();
    key.hash(&mut hasher);
    (hasher.finish() % shards as u64) as usize
}
