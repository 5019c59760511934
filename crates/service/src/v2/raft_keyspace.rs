//! etcd's v2 API on a Raft replica. `ReplicaKeyspace` serves the requests that `Service` has
//! admitted: writes go to the replica's event loop, and reads come from the applied state. `Feed`
//! passes applied changes to the *watch hub*, which delivers them to watchers.
//!
//! A *permit* counts a request against the node's limit on requests in flight. A `RestoreMark`
//! (`run`) identifies a restore from a backup. `name_silent` adds the names of unresponsive
//! replicas to an error.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use futures::future::LocalBoxFuture;
use identity::RestoreMark;
use kv::v2::{Error, Event, Failure, Indexed, Listing, Node, Page, PageRequest, Watch, Write};
use kv::{Consistency, Key, KeyListing, RequestError, Scope};
use raft::{LogCommand, MachineOutput, Observer, RestoreBatch, Store, TREE_LEVEL, to_event};
use tokio::sync::Notify;

use crate::consensus::failed_proposals::FAILED_PROPOSALS;
use crate::consensus::raft_loop::{RaftLoop, name_silent};
use crate::limits::admission::Admission;
use crate::limits::permit::Permit;
use crate::node::context::Context;
use crate::v2::keyspace::{Keyspace, Reply, TtlCounts};
use crate::v2::subscription::Sink;
use crate::v2::watch_hub::WatchHub;

/// Events keep including their previous value (`prevNode`) for this long after the last watcher has
/// left, because a long-polling client returns for the events that it missed.
const WATCHED_FOR: Duration = Duration::from_secs(60);

/// Extends a recursive delete's timeout per stored row: it may remove them all in one atomic step.
const TIME_PER_DELETED_ROW: Duration = Duration::from_micros(50);

/// Passes the changes of a store to a watch hub.
#[derive(Clone)]
pub struct Feed {
    pub(crate) hub: WatchHub,
    /// Whether a watch has begun since the last batch of changes.
    has_new_watch: Arc<AtomicBool>,
    /// When a batch of changes last found a watcher.
    watched_at: Option<Instant>,
    /// Signals a change while there are watchers.
    pub activity: Arc<Notify>,
}

impl Feed {
    /// Starts a hub for a store that is not yet applying entries.
    pub fn attach(context: Arc<Context>, store: &mut Store) -> Self {
        let hub = WatchHub::start(context, store.state().summary().applied.changes);
        let feed =
            Feed { hub, has_new_watch: Arc::default(), watched_at: None, activity: Arc::default() };
        store.observe(feed.clone());
        feed
    }

    /// Asks the leader for prompt replication while this follower has watchers and keys are
    /// changing. A leader otherwise delays entries to followers that no client waits for.
    pub async fn keep_prompt(self, replica: raft::Replica) {
        loop {
            self.activity.notified().await;
            replica.expedite().await;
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

    /// The changes up to `index` will not be reported, as after a snapshot, so watchers must end.
    fn skipped_to(&mut self, index: u64) {
        self.hub.reset(index);
    }

    /// The index has jumped over unused numbers, so watchers miss nothing.
    fn raised_to(&mut self, index: u64) {
        self.hub.skip_to(index);
    }

    fn needs_previous(&mut self) -> bool {
        if self.has_new_watch.swap(false, Relaxed) || self.hub.has_watchers() {
            self.watched_at = Some(Instant::now());
        }
        self.watched_at.is_some_and(|at| at.elapsed() < WATCHED_FOR)
    }
}

/// The keys of a Raft cluster, as one replica serves them.
pub struct ReplicaKeyspace {
    pub context: Arc<Context>,
    pub raft: RaftLoop,
    pub feed: Feed,
    /// Whether writes leave their parent directories implicit, instead of storing them.
    pub implicit_directories: bool,
}

impl ReplicaKeyspace {
    fn state(&self) -> &raft::State {
        self.raft.replica().state()
    }

    /// Waits until the applied state is recent enough for the read, and returns the permit.
    async fn prepare_read(
        &self,
        consistency: Consistency,
        Admission { timeout, permit, .. }: Admission,
    ) -> Result<Permit, RequestError> {
        let replica = self.raft.replica();
        if consistency == Consistency::Stale && replica.has_caught_up() {
            return Ok(permit);
        }
        self.raft
            .catch_up(timeout, permit)
            .await
            .map_err(|rejection| name_silent(replica, rejection))
    }

    /// Applies a batch of a restore, and takes its result from the output.
    fn restore<T: Send + 'static>(
        &self,
        run: RestoreMark,
        batch: RestoreBatch,
        admission: Admission,
        result_of: fn(MachineOutput) -> Result<T, RequestError>,
    ) -> Reply<'_, T> {
        Box::pin(async move {
            let result = self.raft.restore(run, batch, admission).await;
            let output = result.map_err(|rejection| name_silent(self.raft.replica(), rejection))?;
            Ok(Indexed::new(result_of(output.value)?, output.index, output.position))
        })
    }

    async fn scan<T: Send + 'static, E: From<RequestError> + Send + 'static>(
        &self,
        consistency: Consistency,
        admission: Admission,
        read: impl FnOnce(raft::State) -> Result<T, E> + Send + 'static,
    ) -> Result<T, E> {
        let permit = self.prepare_read(consistency, admission).await?;
        let state = self.state().clone();
        self.context.blocking(permit, move || read(state)).await?
    }
}

impl Keyspace for ReplicaKeyspace {
    fn is_enabled(&self) -> bool {
        self.state().feature_level() >= TREE_LEVEL
    }

    fn write(&self, write: Write, mut admission: Admission) -> Reply<'_, Event> {
        if write.recursive {
            let rows = self.state().row_count().try_into().unwrap_or(u32::MAX);
            admission.timeout += TIME_PER_DELETED_ROW * rows;
        }
        let replica = self.raft.replica();
        let command = match self.implicit_directories {
            true => replica.implicit_write(write),
            false => LogCommand::Write(write),
        };
        let executed = self.raft.execute(command, admission.timeout, admission.permit);
        Box::pin(async move {
            let (output, _) =
                executed.await.map_err(|rejection| name_silent(replica, rejection))?;
            let event = to_event(output);
            if let Err(Failure::Refused(rejection)) = &event
                && !matches!(rejection, RequestError::IdReused | RequestError::Superseded)
            {
                FAILED_PROPOSALS.inc();
            }
            event
        })
    }

    fn load(
        &self,
        run: RestoreMark,
        writes: Vec<Write>,
        admission: Admission,
    ) -> Reply<'_, Vec<Option<Error>>> {
        let count = writes.len();
        let reply =
            self.restore(run, RestoreBatch::Nodes(writes), admission, |output| match output {
                MachineOutput::Loaded(errors) => Ok(errors),
                other => Err(RequestError::Unknown(format!("unexpected output: {other:?}"))),
            });
        Box::pin(async move {
            let Indexed { value, index, position, .. } = reply.await?;
            let errors = align_errors(count, value, index)
                .ok_or_else(|| RequestError::Unknown("the errors do not fit the writes".into()))?;
            Ok(Indexed::new(errors, index, position))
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
            MachineOutput::V3(Err(error)) => Err(RequestError::Failed(error.to_string())),
            other => Err(RequestError::Unknown(format!("unexpected output: {other:?}"))),
        })
    }

    fn restore_mark(&self) -> RestoreMark {
        self.state().restore_mark()
    }

    fn get(
        &self,
        key: Key,
        consistency: Consistency,
        admission: Admission,
    ) -> Reply<'_, Option<Node>> {
        Box::pin(async move {
            let _permit = self.prepare_read(consistency, admission).await?;
            Ok(self.state().get_node(&key)?.map(Some))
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

    fn list_records(
        &self,
        prefix: String,
        scope: Scope,
        consistency: Consistency,
        admission: Admission,
    ) -> LocalBoxFuture<'_, Result<KeyListing, RequestError>> {
        Box::pin(self.scan(consistency, admission, move |state| state.list(&prefix, scope)))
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
            started.position = self.state().summary().applied.position();
            Ok(started)
        })
    }

    fn ttl_counts(&self) -> TtlCounts {
        let state = self.state();
        TtlCounts { tracked: state.ttl_count(), expired: state.expired_count() }
    }
}

/// Returns the error of each of `count` writes, given the errors of the rejected ones in order.
/// Every other write has raised the index by one, up to `last_index`. So an error's index says how
/// many writes had succeeded before it.
fn align_errors(count: usize, errors: Vec<Error>, last_index: u64) -> Option<Vec<Option<Error>>> {
    let mut index = last_index.checked_sub(count.checked_sub(errors.len())? as u64)?;
    let mut errors = errors.into_iter().peekable();
    let aligned = Vec::from_iter((0..count).map(|_| {
        let error = errors.next_if(|it| it.index == index);
        index += u64::from(error.is_none());
        error
    }));
    errors.next().is_none().then_some(aligned)
}

#[cfg(test)]
mod tests {
    use kv::v2::ErrorCode;

    use super::*;

    #[test]
    fn an_error_belongs_to_the_write_at_its_index_whatever_its_cause() {
        let error = |index| Error::new(ErrorCode::KeyNotFound, "/parent", index);
        let rejected = |count, indices: &[u64], last| {
            let aligned = align_errors(count, indices.iter().copied().map(error).collect(), last)?;
            Some(String::from_iter(aligned.iter().map(|it| if it.is_some() { 'x' } else { '.' })))
        };
        assert_eq!(rejected(3, &[], 10).unwrap(), "...");
        assert_eq!(rejected(2, &[10, 10], 10).unwrap(), "xx");
        assert_eq!(rejected(7, &[7, 9, 9, 10], 10).unwrap(), "x..xx.x");
        assert_eq!(rejected(3, &[7], 10), None);
        assert_eq!(rejected(1, &[10, 10], 10), None);
    }
}
