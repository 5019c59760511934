//! What stands between the client APIs and a protocol: the messages that its actor
//! takes, what can be read without one, and how much may be under way.

mod admission;
mod importing;
mod nodes;
mod probing;
mod registers;
mod v3;

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use actix::{Message, Recipient};
use tokio::sync::oneshot;

use super::admission_limit::AdmissionLimit;
use super::handoff::Handoff;
use super::keyspace::Keyspace;
pub use super::local_view::{LocalView, MemberView};
use super::memory::Queue;
pub use super::permit::Permit;
use super::quorum_monitor::QuorumMonitor;
use super::raft_loop::RaftLoop;
use super::subscription::Subscriptions;
use super::v3::V3;
use crate::clients::Limit;
use crate::config::EtcdOptions;
use crate::identity::{FeatureLevel, Raise};
use crate::kv::{Answer, Command, Consistency, Key, Listed, Record, Refusal, Scope, Submission};
use crate::raft::{ChangeError, Changed, MemberChange};

/// A command for the protocol actor. It carries its way back and the permit it was let in with.
/// If its client goes away, a write may still take effect but is not tried again.
#[derive(Message)]
#[rtype(result = "()")]
pub struct Submit {
    /// The key.
    pub key: Key,
    /// The command, and the name of the request.
    pub submission: Submission,
    /// How long the client waits.
    pub timeout: Duration,
    /// The way back.
    pub answer: oneshot::Sender<Result<Answer, Refusal>>,
    /// Held until the command is answered.
    pub permit: Permit,
}

/// A listing for the protocol actor.
#[derive(Message)]
#[rtype(result = "()")]
pub struct List {
    /// What the keys begin with.
    pub prefix: String,
    /// Every record, or whether there is one.
    pub scope: Scope,
    /// How long the client waits while nothing of it comes.
    pub timeout: Duration,
    /// The way back.
    pub answer: oneshot::Sender<Result<Listed, Refusal>>,
    /// Held until the listing is answered.
    pub permit: Permit,
}

/// A change of members for a protocol actor that can make one.
#[derive(Message)]
#[rtype(result = "()")]
pub struct ChangeMembers {
    /// How to change them.
    pub change: MemberChange,
    /// How long the client waits.
    pub timeout: Duration,
    /// The way back.
    pub answer: oneshot::Sender<Result<Changed, ChangeError>>,
    /// Held until the change is answered.
    pub permit: Permit,
}

/// Has a replica raise a cluster-wide number.
#[derive(Message)]
#[rtype(result = "Result<(), ChangeError>")]
pub(crate) struct RaiseNumber(pub Raise);

/// What the client APIs know of a protocol: where to send commands, how many
/// at once, and what else it offers.
#[derive(Clone)]
pub struct Service {
    route: Route,
    list: Recipient<List>,
    replica: Option<Local>,
    raise: Option<Recipient<RaiseNumber>>,
    keyspace: Option<Arc<dyn Keyspace>>,
    v3: Option<V3>,
    etcd: Arc<EtcdOptions>,
    subscriptions: Arc<Subscriptions>,
    quorum: Arc<QuorumMonitor>,
    commands: Limit,
    /// As many again for refreshes alone, so that overload does not end TTLs and locks.
    refreshes: Limit,
    values: AdmissionLimit,
    listings: Limit,
    /// Those that wait for any of these three.
    queue: Arc<Queue>,
    is_closed: Arc<AtomicBool>,
    awaits_restore: bool,
    redis_address: Option<std::net::SocketAddr>,
    before_adding: Option<Arc<Precondition>>,
}

/// How commands on single keys reach the protocol. Several actors share the keys by [`shard_of`].
#[derive(Clone)]
enum Route {
    Mailboxes(Arc<[Recipient<Submit>]>),
    Proposers(Arc<[Handoff<Submit>]>),
    Replica(RaftLoop),
}

/// Says what is missing, unless it holds.
type Precondition = dyn Fn() -> Result<(), String> + Send + Sync;

/// The replica of this node, whose cluster can change its members while it runs.
#[derive(Clone)]
struct Local {
    view: Arc<dyn LocalView>,
    change: Recipient<ChangeMembers>,
}

impl Service {
    /// The most commands in flight; more wait for their turn.
    pub const MAX_COMMANDS: usize = 4096;
    /// Listings under way at once: each may hold tens of MiB.
    pub const MAX_LISTINGS: usize = 4;
    /// How long a command may take by default, and each page of a listing.
    pub const TIMEOUT: Duration = Duration::from_secs(3);
    /// What a byte of the value that a command brings adds to that: a disk that is
    /// busy with others takes long for many of them.
    const TIME_PER_BYTE: Duration = Duration::from_micros(3);

    /// The service of protocol actors that share the keys, one at least; `list` knows
    /// all of them.
    pub fn new(submit: Vec<Recipient<Submit>>, list: Recipient<List>) -> Self {
        Service {
            route: Route::Mailboxes(submit.into()),
            list,
            replica: None,
            raise: None,
            keyspace: None,
            v3: None,
            etcd: Arc::default(),
            subscriptions: Arc::default(),
            quorum: Arc::default(),
            commands: Limit::new(Self::MAX_COMMANDS),
            refreshes: Limit::new(Self::MAX_COMMANDS),
            values: AdmissionLimit::default(),
            listings: Limit::new(Self::MAX_LISTINGS),
            queue: Arc::new(Queue::new("requests in flight".into())),
            is_closed: Arc::default(),
            awaits_restore: false,
            redis_address: None,
            before_adding: None,
        }
    }

    /// The same, but that this actor serves all keys.
    pub fn through(&self, submit: Recipient<Submit>) -> Self {
        Service { route: Route::Mailboxes([submit].into()), ..self.clone() }
    }

    /// Sends commands in batches: one handoff for each of the actors, in their order.
    pub(crate) fn with_handoffs(self, handoffs: Vec<Handoff<Submit>>) -> Self {
        Service { route: Route::Proposers(handoffs.into()), ..self }
    }

    /// Serves stale reads from this node's replica, and lets clients see the members
    /// and change them. Without it reads are linearizable and the members fixed.
    pub fn with_replica(self, view: Arc<dyn LocalView>, change: Recipient<ChangeMembers>) -> Self {
        Service { replica: Some(Local { view, change }), ..self }
    }

    pub(crate) fn with_raises(self, raise: Recipient<RaiseNumber>) -> Self {
        Service { raise: Some(raise), ..self }
    }

    pub(super) fn level_due(&self) -> Option<FeatureLevel> {
        self.replica.as_ref()?.view.level_due()
    }

    pub(super) fn replica_level(&self) -> FeatureLevel {
        self.replica.as_ref().map(|replica| replica.view.feature_level()).unwrap_or_default()
    }

    pub(super) async fn raise(&self, raise: Raise) -> Result<(), ChangeError> {
        let replica =
            self.raise.as_ref().ok_or(Refusal::Failed("this node has no replica".into()))?;
        let _admitted = self.admit_command(0, Self::timeout()).await?;
        replica.send(RaiseNumber(raise)).await.map_err(|_| Refusal::Unknown(STOPPED.into()))?
    }

    /// Runs a command.
    pub async fn submit(
        &self,
        key: Key,
        submission: impl Into<Submission>,
    ) -> Result<Answer, Refusal> {
        let submission = submission.into();
        let timeout = Self::timeout_for(submission.size_bytes());
        self.submit_within(key, submission, timeout).await
    }

    /// Runs a command that may take this long.
    pub async fn submit_within(
        &self,
        key: Key,
        submission: impl Into<Submission>,
        timeout: Duration,
    ) -> Result<Answer, Refusal> {
        let submission = submission.into();
        let (permit, timeout) = self.admit_command(submission.size_bytes(), timeout).await?;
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
            Err(_) if is_read => Err(Refusal::Failed(STOPPED.into())),
            Err(_) => Err(Refusal::Unknown(STOPPED.into())),
        }
    }

    /// Reads a key.
    pub async fn get(&self, key: Key, consistency: Consistency) -> Result<Answer, Refusal> {
        match self.local_for(consistency) {
            Some(local) => {
                self.check_open()?;
                local.get(&key)
            }
            None => self.submit(key, Command::Get).await,
        }
    }

    /// Lists the live records under a prefix, and makes of them what the caller
    /// wants on a thread that may take its time: they may be tens of MiB.
    pub async fn list<T: Send + 'static>(
        &self,
        prefix: String,
        consistency: Consistency,
        render: impl FnOnce(Listed) -> T + Send + 'static,
    ) -> Result<T, Refusal> {
        let permit = self.listing_permit().await?;
        match self.local_for(consistency).cloned() {
            Some(local) => {
                let list = move || local.list(&prefix, Scope::All).map(render);
                blocking(permit, list).await
            }
            None => {
                let listed = self.list_with(prefix, Scope::All, permit.clone()).await?;
                blocking(permit, move || Ok(render(listed))).await
            }
        }
    }

    /// Gives all live records of one moment, which is after this was called, to `take`, part
    /// by part, until that says false. Tells the entry of the log up to which they are
    /// applied. `None` where there is no replica.
    pub async fn export(
        &self,
        mut take: impl FnMut(Vec<(Key, Record)>) -> bool + Send + 'static,
    ) -> Option<Result<u64, Refusal>> {
        self.export_with(move |view| view.export(&mut take)).await
    }

    /// Runs an export on a thread that may block, once the replica is up to date.
    pub(crate) async fn export_with(
        &self,
        export: impl FnOnce(&dyn LocalView) -> Result<u64, Refusal> + Send + 'static,
    ) -> Option<Result<u64, Refusal>> {
        let view = self.replica.as_ref()?.view.clone();
        let permit = match self.scan_permit(0).await {
            Ok(permit) => permit,
            Err(refusal) => return Some(Err(refusal)),
        };
        // Once any key was read, all is applied that was acknowledged before.
        let any = Key::try_from("any").expect("a name");
        if let Err(refusal) = self.submit(any, Command::Get).await {
            return Some(Err(refusal));
        }
        Some(blocking(permit, move || export(&*view)).await)
    }

    /// Whether there may be a live record under a prefix: false is sure.
    pub async fn has_any(&self, prefix: String, consistency: Consistency) -> Result<bool, Refusal> {
        let (permit, _) = self.admit_command(0, Self::timeout()).await?;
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

    /// The members, in the order of their ids; `None` where they are fixed.
    pub fn members(&self) -> Option<Vec<MemberView>> {
        self.replica.as_ref().map(|replica| replica.view.members())
    }

    /// Whether clients that look for this node among the members find it.
    pub fn is_shown(&self) -> bool {
        self.replica.as_ref().is_none_or(|replica| replica.view.show_this_node())
    }

    /// Lets members be added through this node only while `check` passes.
    pub(crate) fn check_before_adding_members(
        &mut self,
        check: impl Fn() -> Result<(), String> + Send + Sync + 'static,
    ) {
        self.before_adding = Some(Arc::new(check));
    }

    /// Whether this node could work with another member; the error says what it needs.
    pub(crate) fn may_add_member(&self) -> Result<(), String> {
        self.before_adding.as_ref().map_or(Ok(()), |check| check())
    }

    /// Changes the members; `None` where they are fixed.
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
        let (permit, timeout) = match self.admit_command(0, Self::timeout()).await {
            Ok(admitted) => admitted,
            Err(refusal) => return Some(Err(refusal.into())),
        };
        let (answer, result) = oneshot::channel();
        replica.change.do_send(ChangeMembers { change, timeout, answer, permit });
        let stopped = |_| Err(Refusal::Unknown(STOPPED.into()).into());
        Some(result.await.unwrap_or_else(stopped))
    }

    /// The state of the protocol; `None` where there is nothing to see.
    pub fn state(&self) -> Option<serde_json::Value> {
        self.replica.as_ref().map(|replica| replica.view.describe())
    }

    /// A hash over all keys; `None` where there is nothing to see. It counts
    /// as a listing.
    pub async fn hash(&self) -> Option<Result<serde_json::Value, Refusal>> {
        let view = self.replica.as_ref()?.view.clone();
        Some(match self.scan_permit(0).await {
            Ok(permit) => blocking(permit, move || view.hash()).await,
            Err(refusal) => Err(refusal),
        })
    }

    async fn list_with(
        &self,
        prefix: String,
        scope: Scope,
        permit: Permit,
    ) -> Result<Listed, Refusal> {
        let (answer, result) = oneshot::channel();
        self.list.do_send(List { prefix, scope, timeout: Self::timeout(), answer, permit });
        result.await.unwrap_or_else(|_| Err(Refusal::Failed(STOPPED.into())))
    }

    /// What is under way, and how much may be.
    pub fn describe(&self) -> serde_json::Value {
        let (value_bytes, most_value_bytes) = self.values.in_use();
        serde_json::json!({
            "commands": self.commands.used(),
            "mostCommands": Self::MAX_COMMANDS,
            "listings": self.listings.used(),
            "mostListings": Self::MAX_LISTINGS,
            "waiting": self.queue.waiting(),
            "rejected": self.queue.rejected(),
            "valueBytes": value_bytes,
            "mostValueBytes": most_value_bytes,
            "watchers": self.watch_counts().watchers,
            "watchEvents": self.watch_counts().events,
            "droppedWatchers": self.watch_counts().dropped,
            "ttlKeys": self.ttl_counts().tracked,
            "expiredKeys": self.ttl_counts().expired,
        })
    }

    /// Refuses everything from now on and ends all watches; what is under way goes on.
    pub fn close(&self) {
        self.is_closed.store(true, Ordering::Relaxed);
        self.quorum.stop();
        self.subscriptions.close_all();
    }

    /// Waits until nothing is under way, but no longer than `timeout`.
    pub async fn drained(&self, timeout: Duration) {
        let commands = self.commands.take(Self::MAX_COMMANDS);
        let listings = self.listings.take(Self::MAX_LISTINGS);
        let refreshes = self.refreshes.take(Self::MAX_COMMANDS);
        let all = futures::future::join3(commands, listings, refreshes);
        if tokio::time::timeout(timeout, all).await.is_err() {
            let under_way = self.commands.used();
            log::warn!("{under_way} commands are still in flight after {timeout:?}");
        }
    }

    fn local_for(&self, consistency: Consistency) -> Option<&Arc<dyn LocalView>> {
        match consistency {
            Consistency::Linearizable => None,
            Consistency::Stale => self
                .replica
                .as_ref()
                .map(|replica| &replica.view)
                .filter(|view| view.serves_stale_reads()),
        }
    }

    pub(crate) fn check_open(&self) -> Result<(), Refusal> {
        if self.is_closed.load(Ordering::Relaxed) { Err(Refusal::Stopping) } else { Ok(()) }
    }
}

/// Which of so many actors that share the keys serves a key.
pub fn shard_of(key: &Key, shards: usize) -> usize {
    if shards == 1 {
        return 0;
    }
    let mut hasher = DefaultHasher::new();
    key.hash(&mut hasher);
    (hasher.finish() % shards as u64) as usize
}

/// Runs what takes long on a thread that may block, and holds its permit until
/// it is done, also when the client goes away.
async fn blocking<T: Send + 'static>(
    permit: Permit,
    work: impl FnOnce() -> Result<T, Refusal> + Send + 'static,
) -> Result<T, Refusal> {
    let work = move || {
        let _permit = permit;
        work()
    };
    tokio::task::spawn_blocking(work).await.unwrap_or(Err(Refusal::Stopping))
}

const STOPPED: &str = "the node stopped before it had an answer";
