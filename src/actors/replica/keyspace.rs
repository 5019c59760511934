//! The v2 API on a Raft replica: writes go through the actor, reads come from the applied
//! state, and applied changes go to the watch hub.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use actix::{Addr, Context, Handler, Message};
use tokio::sync::{Notify, oneshot};

use super::{FAILED_PROPOSALS, Replica, deadline, name_silent};
use crate::actors::keyspace::{Admission, Keyspace, Reply, TtlCounts};
use crate::actors::subscription::Sink;
use crate::actors::watch_hub::WatchHub;
use crate::identity::RestoreMark;
use crate::kv::v2::{
    Error, Event, Failure, Indexed, Listing, Node, Page, PageRequest, Watch, Write,
};
use crate::kv::{Consistency, Key, Refusal};
use crate::raft::{self, MachineOutput, Observer, RestoreBatch, Store, TREE_LEVEL};

/// How long events keep their previous node after the last watcher left: a long-polling
/// client returns for what it missed.
const WATCHED_FOR: Duration = Duration::from_secs(60);

/// How often a follower with watchers asks for a read index, and how many times after a change.
const PROMPT_INTERVAL: Duration = Duration::from_millis(60);
const PROMPTS: usize = 30;

/// A recursive delete is one atomic step without visible progress, and may remove every row.
const TIME_PER_DELETED_ROW: Duration = Duration::from_micros(50);

const STOPPED: &str = "the node stopped before it had a response";

/// Passes the changes of a store to a watch hub.
#[derive(Clone)]
pub(crate) struct Feed {
    hub: WatchHub,
    /// Whether a watch has begun since the last batch of changes.
    has_new_watch: Arc<AtomicBool>,
    watched_at: Option<Instant>,
    /// Signals a change while there are watchers.
    pub activity: Arc<Notify>,
}

impl Feed {
    /// Starts a hub for a store that is not yet applying entries.
    pub fn attach(store: &mut Store) -> Self {
        let hub = WatchHub::start(store.state().summary().applied.changes);
        let feed =
            Feed { hub, has_new_watch: Arc::default(), watched_at: None, activity: Arc::default() };
        store.observe(feed.clone());
        feed
    }

    /// A leader delays entries to followers that serve no reads. So a follower reads while it has
    /// watchers and keys are changing.
    pub async fn keep_prompt(self, replica: raft::Replica, id: raft::ReplicaId) {
        loop {
            self.activity.notified().await;
            for _ in 0..PROMPTS {
                if replica.leader() != Some(id) {
                    // Only the request matters.
                    let _ = replica.catch_up(deadline(PROMPT_INTERVAL)).await;
                }
                tokio::time::sleep(PROMPT_INTERVAL).await;
            }
        }
    }
}

impl Observer for Feed {
    fn changed(&mut self, events: Vec<Event>) {
        if self.hub.has_watchers() {
            self.activity.notify_one();
        }
        self.hub.publish(events);
    }

    fn skipped_to(&mut self, index: u64) {
        self.hub.reset(index);
    }

    fn needs_previous(&mut self) -> bool {
        if self.has_new_watch.swap(false, Relaxed) || self.hub.has_watchers() {
            self.watched_at = Some(Instant::now());
        }
        self.watched_at.is_some_and(|at| at.elapsed() < WATCHED_FOR)
    }
}

/// The keys of a Raft cluster, as one replica serves them.
pub(crate) struct ReplicaKeyspace {
    pub replica: raft::Replica,
    pub actor: Addr<Replica>,
    pub feed: Feed,
    /// Whether its writes leave their parents implicit.
    pub implicit_directories: bool,
}

impl ReplicaKeyspace {
    /// Waits until the applied state is recent enough, and hands the admission back.
    async fn prepare_read(
        &self,
        consistency: Consistency,
        admission: Admission,
    ) -> Result<Admission, Refusal> {
        if consistency == Consistency::Stale && self.replica.has_caught_up() {
            return Ok(admission);
        }
        let (response, result) = oneshot::channel();
        self.actor.do_send(CatchUp { admission, response });
        result.await.map_err(|_| Refusal::Failed(STOPPED.into()))?
    }

    /// Applies a batch of a restore, and takes its result from the output.
    fn restore<T: 'static>(
        &self,
        run: RestoreMark,
        batch: RestoreBatch,
        admission: Admission,
        result_of: fn(MachineOutput) -> Result<T, Refusal>,
    ) -> Reply<'_, T> {
        let replica = self.replica.clone();
        let task = actix::spawn(async move {
            let result = replica.restore(run, batch, deadline(admission.timeout)).await;
            drop(admission);
            let output = result.map_err(|refusal| name_silent(&replica, refusal))?;
            Ok(Indexed::new(result_of(output.value)?, output.index, output.position))
        });
        Box::pin(async { task.await.map_err(|_| Refusal::Unknown(STOPPED.into()))? })
    }

    /// Runs a large read on a thread that may block.
    async fn scan<T: Send + 'static>(
        &self,
        consistency: Consistency,
        admission: Admission,
        read: impl FnOnce(raft::State) -> Result<T, Failure> + Send + 'static,
    ) -> Result<T, Failure> {
        let permit = self.prepare_read(consistency, admission).await?.permit;
        let state = self.replica.state().clone();
        let result = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            read(state)
        });
        result.await.map_err(|_| Refusal::Stopping)?
    }
}

impl Keyspace for ReplicaKeyspace {
    fn is_enabled(&self) -> bool {
        self.replica.state().feature_level() >= TREE_LEVEL
    }

    fn write(&self, write: Write, mut admission: Admission) -> Reply<'_, Event> {
        if write.recursive {
            let rows = self.replica.state().row_count().try_into().unwrap_or(u32::MAX);
            admission.timeout += TIME_PER_DELETED_ROW * rows;
        }
        let (response, result) = oneshot::channel();
        let has_implicit_parents = self.implicit_directories;
        self.actor.do_send(WriteNode { write, has_implicit_parents, admission, response });
        Box::pin(async { result.await.map_err(|_| Refusal::Unknown(STOPPED.into()))? })
    }

    fn load(
        &self,
        run: RestoreMark,
        writes: Vec<Write>,
        admission: Admission,
    ) -> Reply<'_, Vec<Error>> {
        self.restore(run, RestoreBatch::Nodes(writes), admission, |output| match output {
            MachineOutput::Loaded(errors) => Ok(errors),
            other => Err(Refusal::Unknown(format!("unexpected output: {other:?}"))),
        })
    }

    fn import(
        &self,
        run: RestoreMark,
        import: mvcc::Proposal,
        admission: Admission,
    ) -> Reply<'_, u64> {
        self.restore(run, RestoreBatch::V3(import), admission, |output| match output {
            MachineOutput::V3(Ok(output)) => Ok(output.imported),
            other => Err(Refusal::Unknown(format!("unexpected output: {other:?}"))),
        })
    }

    fn restore_mark(&self) -> RestoreMark {
        self.replica.state().restore_mark()
    }

    fn get(
        &self,
        key: Key,
        consistency: Consistency,
        admission: Admission,
    ) -> Reply<'_, Option<Node>> {
        Box::pin(async move {
            let _admission = self.prepare_read(consistency, admission).await?;
            Ok(self.replica.state().get_node(&key)?.map(Some))
        })
    }

    fn list(
        &self,
        name: String,
        recursive: bool,
        consistency: Consistency,
        admission: Admission,
    ) -> Reply<'_, Listing> {
        Box::pin(self.scan(consistency, admission, move |state| state.list_nodes(&name, recursive)))
    }

    fn page(
        &self,
        request: PageRequest,
        consistency: Consistency,
        admission: Admission,
    ) -> Reply<'_, Page> {
        Box::pin(self.scan(consistency, admission, move |state| Ok(state.page(request)?)))
    }

    fn watch(&self, watch: Watch, sink: Sink) -> Reply<'_, ()> {
        self.feed.has_new_watch.store(true, Relaxed);
        Box::pin(async move {
            let mut started = self.feed.hub.watch(watch, sink).await?;
            started.position = self.replica.state().summary().applied.position();
            Ok(started)
        })
    }

    fn ttl_counts(&self) -> TtlCounts {
        let state = self.replica.state();
        TtlCounts { tracked: state.ttl_count(), expired: state.expired_count() }
    }
}

#[derive(Message)]
#[rtype(result = "()")]
struct WriteNode {
    write: Write,
    has_implicit_parents: bool,
    admission: Admission,
    response: oneshot::Sender<Result<Indexed<Event>, Failure>>,
}

impl Handler<WriteNode> for Replica {
    type Result = ();

    fn handle(&mut self, message: WriteNode, _: &mut Context<Self>) {
        let WriteNode { write, has_implicit_parents, admission, response } = message;
        let replica = self.0.clone();
        actix::spawn(async move {
            let written = match has_implicit_parents {
                true => replica.write_node_implicitly(write, deadline(admission.timeout)),
                false => replica.write_node(write, deadline(admission.timeout)),
            };
            let result = match written.await {
                Err(Failure::Refused(refusal))
                    if !matches!(refusal, Refusal::IdReused | Refusal::Superseded) =>
                {
                    FAILED_PROPOSALS.inc();
                    Err(name_silent(&replica, refusal).into())
                }
                result => result,
            };
            // The client may have gone.
            let _ = response.send(result);
            drop(admission);
        });
    }
}

#[derive(Message)]
#[rtype(result = "()")]
struct CatchUp {
    admission: Admission,
    response: oneshot::Sender<Result<Admission, Refusal>>,
}

impl Handler<CatchUp> for Replica {
    type Result = ();

    fn handle(&mut self, CatchUp { admission, response }: CatchUp, _: &mut Context<Self>) {
        let replica = self.0.clone();
        actix::spawn(async move {
            let result = replica.catch_up(deadline(admission.timeout)).await;
            let result = result.map_err(|refusal| name_silent(&replica, refusal));
            // The client may have gone.
            let _ = response.send(result.map(|()| admission));
        });
    }
}
