//! The keys of a CASPaxos cluster, for the v2 and Redis APIs. An operation on one key goes to the
//! proposer shard that owns it. Recursive deletes and restores work key by key, and are not atomic.
//!
//! *Shards* are the actors among which a node's proposer partitions the keys. An `Admission` is a
//! request's permit under the node's load limits. `Failure::Refused` means that the cluster could
//! not serve a request, and `Failure::Rejected` that the state of the keys does not permit it.
//! Reads are always linearizable, so the `Consistency` arguments are ignored.

#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::sync::atomic::Ordering;

use caspaxos::{AcceptorId, Leases, ObserverSettings};
use futures::future::LocalBoxFuture;
use futures::{FutureExt, StreamExt, stream};
use health::capacity::Cost;
use identity::{FeatureLevel, RestoreMark};
use kv::v2::{
    Action, Error, ErrorCode, Event, Failure, Indexed, Listing, Node, Operation, Page, PageRequest,
    Watch, Write,
};
use kv::{Command, Consistency, Key, KeyListing, KeyResponse, RequestError, Scope, Verdict};
use os::spawn_background;
use service::clients;
use service::consensus::handoff::Handoff;
use service::limits::admission::Admission;
use service::redis::registers;
use service::redis::registers::Proposers;
use service::v2::keyspace::{Keyspace, Reply, TtlCounts};
use service::v2::subscription::Sink;

use crate::actors::proposer::messages::{
    List, ListDirectory, Published, StartObserving, StartWatch, Submit,
};
use crate::actors::proposer::shards::{STOPPED, Shards, key_of};
use crate::operations::acceptor_admin::AcceptorAdmin;

const CONCURRENT_DELETES: usize = 128;
/// How many keys a restore writes concurrently.
const CONCURRENT_LOADS: usize = 512;

/// The keys of a CASPaxos cluster, through the proposers of this node.
#[derive(Clone)]
pub struct ProposerKeyspace {
    acceptors: AcceptorAdmin,
    /// Each shard's queue for commands from other threads.
    handoffs: Arc<[Handoff<Submit>]>,
    /// The state that the first shard shares with other threads, such as TTL counts.
    published: Arc<Published>,
}

impl ProposerKeyspace {
    /// Creates the keyspace, and tells the first shard to expire keys and serve watches.
    pub fn start(acceptors: AcceptorAdmin, own_acceptor: Option<AcceptorId>) -> Self {
        let (shards, published) = (acceptors.shards().proposers, Arc::<Published>::default());
        let settings = ObserverSettings {
            // Add no drift margin here, because the proposer's clock already allows for drift.
            drift_ppm: 0,
            // Only then does the first shard hear of all writes. Otherwise it has to poll.
            is_notified: own_acceptor.is_some() && shards.len() == 1,
            ..ObserverSettings::default()
        };
        shards[0].do_send(StartObserving { settings, own_acceptor, published: published.clone() });
        let handoffs = acceptors.shards().open_inboxes().into();
        ProposerKeyspace { acceptors, handoffs, published }
    }

    fn shards(&self) -> Shards<'_> {
        let published = Some(&*self.published);
        Shards { handoffs: &self.handoffs, published, ..self.acceptors.shards() }
    }

    /// Deletes the keys below `write.name` one by one, and then that key itself.
    async fn delete_tree(
        self,
        write: Write,
        admission: Admission,
    ) -> Result<Indexed<Event>, Failure> {
        let key = key_of(&write)?;
        let mut highest_index = None;
        let result = match self.delete_below(&write, &admission, &mut highest_index).await {
            // Skip the final delete if that key is absent: a full acceptor would reject it.
            Ok(()) if highest_index.is_some() && self.is_absent(&key, &admission).await => {
                Err(Error::new(ErrorCode::KeyNotFound, key.as_str(), 0).into())
            }
            Ok(()) => match self.admit_delete(&key, &admission).await {
                Ok(()) => self.shards().write(&write, None, &admission).await,
                Err(rejection) => Err(rejection.into()),
            },
            Err(failure) => Err(failure),
        };
        // If any key below the name was deleted, report the deletion of a directory.
        match (result, highest_index) {
            (result, None) => result,
            (Err(Failure::Refused(why)), Some(_)) => {
                let why =
                    format!("the directory may be partly deleted; repeat the request ({why})");
                Err(RequestError::Unknown(why).into())
            }
            (Ok(_) | Err(Failure::Rejected(_)), Some(index)) => {
                let node = Node::directory(key, index, index);
                Ok(Indexed::new(Event::new(Action::Delete, node.clone(), Some(node)), index, None))
            }
        }
    }

    async fn is_absent(&self, key: &Key, admission: &Admission) -> bool {
        let read = self.shards().get(key.clone(), Some(admission)).await;
        read.is_ok_and(|read| read.value.value.is_none())
    }

    /// Fails if there is no memory for another tombstone. A key with a TTL may still be deleted,
    /// because that frees more memory than it takes.
    async fn admit_delete(&self, key: &Key, admission: &Admission) -> Result<(), RequestError> {
        let cost = Cost::dead_register(key.as_str().len());
        let exact = async || {
            let node = self.shards().get(key.clone(), Some(admission)).await?.value;
            Ok(if node.ttl.is_some() { Cost::default() } else { cost })
        };
        self.acceptors.context().accountant.admit_write(cost, exact).await.map(drop)
    }

    /// Deletes every key below `write.name`. Sets `highest_index` once any may have been deleted.
    async fn delete_below(
        &self,
        write: &Write,
        admission: &Admission,
        highest_index: &mut Option<u64>,
    ) -> Result<(), Failure> {
        let (prefix, mut after) = (format!("{}/", write.name), None);
        let has_sent = &std::cell::Cell::new(false);
        loop {
            let (keys, end) = self.acceptors.live_keys(&prefix, after).await?;
            if write.request_id.is_some() && !keys.is_empty() {
                let why = "a recursive delete is not atomic on CASPaxos; omit the Idempotency-Key";
                return Err(Error::new(ErrorCode::InvalidField, why, 0).into());
            }
            let deletes = stream::iter(keys).map(|key| async move {
                self.admit_delete(&key, admission).await?;
                has_sent.set(true);
                self.shards().submit(key, Command::Delete.into(), Some(admission)).await
            });
            let mut deletes = deletes.buffer_unordered(CONCURRENT_DELETES);
            while let Some(result) = deletes.next().await {
                // After a failure, `Some(0)` records that a delete was sent and may still succeed.
                let (answer, _) =
                    result.inspect_err(|_| *highest_index = has_sent.get().then_some(0))?;
                if answer.outcome.verdict == Verdict::Done {
                    *highest_index = Some(answer.index).max(*highest_index);
                }
            }
            after = end;
            if after.is_none() {
                return Ok(());
            }
        }
    }
}

impl Keyspace for ProposerKeyspace {
    fn is_enabled(&self) -> bool {
        self.published.is_enabled.load(Ordering::Relaxed)
    }

    fn write(&self, write: Write, admission: Admission) -> Reply<'_, Event> {
        if write.recursive && write.operation == Operation::Delete {
            // A separate task finishes the recursive delete even if the client disconnects.
            let task = spawn_background(clients::fork(self.clone().delete_tree(write, admission)));
            return Box::pin(async {
                task.await.map_err(|_| RequestError::Unknown(STOPPED.into()))?
            });
        }
        Box::pin(async move { self.shards().write(&write, None, &admission).await })
    }

    fn load(
        &self,
        run: RestoreMark,
        writes: Vec<Write>,
        admission: Admission,
    ) -> Reply<'_, Vec<Option<Error>>> {
        Box::pin(async move {
            let (shards, mut rejected) = (self.shards(), vec![None; writes.len()]);
            let results = stream::iter(&writes).enumerate().map(|(at, write)| {
                shards.write(write, Some(run), &admission).map(move |result| (at, result))
            });
            let mut results = results.buffer_unordered(CONCURRENT_LOADS);
            while let Some((at, result)) = results.next().await {
                match result {
                    Ok(_) => {}
                    Err(Failure::Rejected(error)) => rejected[at] = Some(error),
                    Err(Failure::Refused(why)) => {
                        Err(RequestError::Unknown(format!(
                            "some keys may be written; one failed: {why}"
                        )))?;
                    }
                }
            }
            Ok(Indexed::new(rejected, 0, None))
        })
    }

    fn import(&self, _: RestoreMark, _: mvcc::Proposal, _: Admission) -> Reply<'_, u64> {
        Box::pin(async { Err(RequestError::Failed("v3 data needs Raft".into()).into()) })
    }

    fn restore_mark(&self) -> RestoreMark {
        self.acceptors.restore_mark()
    }

    fn get(&self, key: Key, _: Consistency, admission: Admission) -> Reply<'_, Option<Node>> {
        Box::pin(async move {
            let read = self.shards().get(key, Some(&admission)).await?;
            Ok(read.map(|node| node.value.is_some().then_some(node)))
        })
    }

    fn list(
        &self,
        name: String,
        _: bool,
        _: Consistency,
        admission: Admission,
    ) -> Reply<'_, Listing> {
        Box::pin(async move {
            let list = |answer| ListDirectory { name, admission, answer };
            let listed = self.shards().ask_first(list).await??;
            Ok(listed.map(|nodes| Listing::new(None, nodes)))
        })
    }

    fn list_records(
        &self,
        prefix: String,
        scope: Scope,
        _: Consistency,
        Admission { timeout, permit, .. }: Admission,
    ) -> LocalBoxFuture<'_, Result<KeyListing, RequestError>> {
        let list = move |answer| List { prefix, scope, timeout, answer, permit };
        Box::pin(async move { self.shards().ask_first(list).await? })
    }

    fn page(&self, request: PageRequest, _: Consistency, admission: Admission) -> Reply<'_, Page> {
        Box::pin(async move {
            let _admission = admission;
            let page = self.acceptors.directory_page(request).await?;
            let index = page.nodes.iter().map(|node| node.modified_index).max().unwrap_or(0);
            Ok(Indexed::new(page, index, None))
        })
    }

    fn watch(&self, watch: Watch, sink: Sink) -> Reply<'_, ()> {
        let start = |answer| StartWatch { watch, sink, answer };
        Box::pin(async move { self.shards().ask_first(start).await? })
    }

    fn ttl_counts(&self) -> TtlCounts {
        let Published { tracked, expired, .. } = &*self.published;
        let [tracked, expired] = [tracked, expired].map(|count| count.load(Ordering::Relaxed));
        TtlCounts { tracked, expired }
    }
}

impl Proposers for ProposerKeyspace {
    fn level_and_mark(&self) -> (FeatureLevel, RestoreMark) {
        (self.acceptors.feature_level(), self.acceptors.restore_mark())
    }

    fn index_floor(&self) -> u64 {
        self.acceptors.configuration().index_floor()
    }

    fn unix_ms(&self) -> Option<i64> {
        self.published.time.unix_ms()
    }

    fn catch_up(&self) -> LocalBoxFuture<'_, Result<(), RequestError>> {
        Box::pin(async {
            let absent = Key::try_from("\0absent").expect("a constant");
            // Read through the first shard, because only that one updates the shared state.
            self.shards().first().submit(absent, Command::Get.into(), None).await.map(drop)
        })
    }

    fn expect_writes(&self, keys: Vec<Key>) {
        self.shards().expect_writes(keys);
    }

    fn run(
        &self,
        key: Key,
        operation: registers::Operation,
        admission: Admission,
    ) -> LocalBoxFuture<'_, Result<(KeyResponse, Leases), RequestError>> {
        Box::pin(async move { self.shards().submit(key, operation, Some(&admission)).await })
    }
}
