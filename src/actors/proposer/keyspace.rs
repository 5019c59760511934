//! The v2 keys API on CASPaxos.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use actix::{Addr, Handler, Message};
use futures::{StreamExt, stream};
use tokio::sync::oneshot;

use super::Proposer;
use super::messages::{ListNodes, Published, Remaining, StartObserving, StartWatch, SubmitTimed};
use crate::actors::acceptor_admin::AcceptorAdmin;
use crate::actors::keyspace::{Admission, Keyspace, Reply, TtlCounts};
use crate::actors::service::{Service, shard_of};
use crate::actors::subscription::Sink;
use crate::caspaxos::{Lease, Leases, Lifetime, ObserverSettings};
use crate::identity::RestoreMark;
use crate::kv::v2::{
    Action, Error, ErrorCode, Event, Failure, Indexed, Listing, Node, Operation, Page, PageRequest,
    Ttl, Watch, Write,
};
use crate::kv::{Answer, Command, Consistency, Key, Refusal, Submission, Verdict};

/// How many keys a recursive delete removes concurrently.
const CONCURRENT_DELETES: usize = 128;
/// How many keys a restore writes concurrently.
const CONCURRENT_LOADS: usize = 512;

const STOPPED: &str = "the node stopped before the request finished";

/// The proposers of a node. The first one lists, expires and watches for all.
#[derive(Clone, Copy)]
pub(crate) struct Shards<'a>(pub &'a [Addr<Proposer>]);

impl Shards<'_> {
    async fn submit(
        self,
        key: Key,
        submission: Submission,
        lifetime: Lifetime,
        run: Option<RestoreMark>,
        admission: Option<&Admission>,
    ) -> Result<(Answer, Leases), Refusal> {
        let stopped = if submission.is_read() { Refusal::Failed } else { Refusal::Unknown };
        let timeout = admission.map_or(Service::TIMEOUT, |admission| admission.timeout);
        let permit = admission.map(|admission| admission.permit.clone());
        let (answer, result) = oneshot::channel();
        let shard = &self.0[shard_of(&key, self.0.len())];
        shard.do_send(SubmitTimed { key, submission, lifetime, run, timeout, answer, permit });
        let (answer, leases) = result.await.map_err(|_| stopped(STOPPED.into()))??;
        Ok((answer.unless_refused()?, leases))
    }

    async fn ask_first<M, T>(
        self,
        message: impl FnOnce(oneshot::Sender<T>) -> M,
    ) -> Result<T, Refusal>
    where
        M: Message<Result = ()> + Send + 'static,
        Proposer: Handler<M> + actix::Actor<Context = actix::Context<Proposer>>,
    {
        let (answer, result) = oneshot::channel();
        self.0[0].do_send(message(answer));
        result.await.map_err(|_| Refusal::Failed(STOPPED.into()))
    }

    pub async fn remaining(self, key: &Key, lease: Option<Lease>) -> Option<Ttl> {
        let lease = lease?;
        let asked = self.ask_first(|answer| Remaining { key: key.clone(), lease, answer });
        Some(asked.await.unwrap_or(Ttl::from_millis(lease.ttl().as_millis() as u64)))
    }

    pub async fn get(
        self,
        key: Key,
        admission: Option<&Admission>,
    ) -> Result<Indexed<Node>, Refusal> {
        let read =
            self.submit(key.clone(), Command::Get.into(), Lifetime::Permanent, None, admission);
        let (answer, leases) = read.await?;
        let ttl = self.remaining(&key, leases.after).await;
        let node = Node::from_record(key, answer.outcome.after).with_ttl(ttl);
        Ok(Indexed::new(node, answer.index, None))
    }

    async fn write(
        self,
        write: &Write,
        run: Option<RestoreMark>,
        admission: &Admission,
    ) -> Result<Indexed<Event>, Failure> {
        let key = key_of(write)?;
        let lifetime = match write.ttl_seconds.map(|ttl| Duration::from_secs(ttl.into())) {
            None => Lifetime::Permanent,
            Some(ttl) if write.refresh => Lifetime::Refresh(ttl),
            Some(ttl) => Lifetime::Ttl(ttl),
        };
        let submission = Submission::new(write.command(), write.request_id.clone());
        let (answer, leases) =
            self.submit(key.clone(), submission, lifetime, run, Some(admission)).await?;
        if answer.outcome.verdict != Verdict::Done {
            return Err(Error::from_answer(&write.name, write.operation.compare(), &answer).into());
        }
        let mut event = Event::from_outcome(write.operation.action(), key, answer.outcome);
        event.refresh = write.refresh;
        event.node.ttl = write.ttl_seconds.map(Ttl::from_seconds);
        if let Some(previous) = &mut event.prev_node {
            previous.ttl = self.remaining(&previous.key, leases.before).await;
        }
        Ok(Indexed::new(event, answer.index, None))
    }
}

fn key_of(write: &Write) -> Result<Key, Error> {
    let key = Key::try_from(write.name.as_str());
    key.map_err(|why| Error::new(ErrorCode::InvalidField, why.to_string(), 0))
}

/// The keys of a CASPaxos cluster, through the proposers of this node.
#[derive(Clone)]
pub(crate) struct ProposerKeyspace {
    acceptors: AcceptorAdmin,
    published: Arc<Published>,
}

impl ProposerKeyspace {
    /// Makes the first shard expire keys and serve watches.
    pub fn start(acceptors: AcceptorAdmin, has_own_acceptor: bool) -> Self {
        let (Shards(shards), published) = (acceptors.shards(), Arc::<Published>::default());
        let mut settings = ObserverSettings::default();
        // The proposer's clock already allows for drift.
        settings.drift_ppm = 0;
        settings.is_notified = has_own_acceptor && shards.len() == 1;
        shards[0].do_send(StartObserving { settings, published: published.clone() });
        ProposerKeyspace { acceptors, published }
    }

    /// Deletes the keys below a name one by one, then the key of that name.
    async fn delete_tree(
        self,
        write: Write,
        admission: Admission,
    ) -> Result<Indexed<Event>, Failure> {
        let key = key_of(&write)?;
        let mut highest_index = None;
        let result = match self.delete_below(&write, &admission, &mut highest_index).await {
            // Acceptors with a full disk delete only keys that exist.
            Ok(()) if highest_index.is_some() && self.is_absent(&key, &admission).await => {
                Err(Error::new(ErrorCode::KeyNotFound, key.as_str(), 0).into())
            }
            Ok(()) => self.acceptors.shards().write(&write, None, &admission).await,
            Err(failure) => Err(failure),
        };
        match (result, highest_index) {
            (result, None) => result,
            (Err(Failure::Refused(_)), Some(_)) => {
                let why = "the directory may be partly deleted; repeat the request";
                Err(Refusal::Unknown(why.into()).into())
            }
            (Ok(_) | Err(Failure::Rejected(_)), Some(index)) => {
                let node = Node::directory(key, index, index);
                Ok(Indexed::new(Event::new(Action::Delete, node.clone(), Some(node)), index, None))
            }
        }
    }

    async fn is_absent(&self, key: &Key, admission: &Admission) -> bool {
        let read = self.acceptors.shards().get(key.clone(), Some(admission)).await;
        read.is_ok_and(|read| read.value.value.is_none())
    }

    /// Sets `highest_index` as soon as any key may have been deleted.
    async fn delete_below(
        &self,
        write: &Write,
        admission: &Admission,
        highest_index: &mut Option<u64>,
    ) -> Result<(), Failure> {
        let (prefix, mut after) = (format!("{}/", write.name), None);
        loop {
            let (keys, end) = self.acceptors.live_keys(&prefix, after).await?;
            if write.request_id.is_some() && !keys.is_empty() {
                let why = "a recursive delete is not atomic on CASPaxos; omit the Idempotency-Key";
                return Err(Error::new(ErrorCode::InvalidField, why, 0).into());
            }
            let deletes = stream::iter(keys).map(|key| {
                let delete = Command::Delete.into();
                self.acceptors.shards().submit(
                    key,
                    delete,
                    Lifetime::Permanent,
                    None,
                    Some(admission),
                )
            });
            let mut deletes = deletes.buffer_unordered(CONCURRENT_DELETES);
            while let Some(result) = deletes.next().await {
                // Other deletes are still in flight when one fails.
                let (answer, _) = result.inspect_err(|_| *highest_index = Some(0))?;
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
            // It continues if the client disconnects.
            let task = actix::spawn(self.clone().delete_tree(write, admission));
            return Box::pin(async { task.await.map_err(|_| Refusal::Unknown(STOPPED.into()))? });
        }
        Box::pin(async move { self.acceptors.shards().write(&write, None, &admission).await })
    }

    fn load(
        &self,
        run: RestoreMark,
        writes: Vec<Write>,
        admission: Admission,
    ) -> Reply<'_, Vec<Error>> {
        Box::pin(async move {
            let (shards, mut rejected) = (self.acceptors.shards(), Vec::new());
            let results =
                stream::iter(&writes).map(|write| shards.write(write, Some(run), &admission));
            let mut results = results.buffer_unordered(CONCURRENT_LOADS);
            while let Some(result) = results.next().await {
                match result {
                    Ok(_) => {}
                    Err(Failure::Rejected(error)) => rejected.push(error),
                    Err(Failure::Refused(why)) => {
                        Err(Refusal::Unknown(format!(
                            "some keys may be written; one failed: {why}"
                        )))?;
                    }
                }
            }
            Ok(Indexed::new(rejected, 0, None))
        })
    }

    fn import(&self, _: RestoreMark, _: mvcc::Proposal, _: Admission) -> Reply<'_, u64> {
        Box::pin(async { Err(Refusal::Failed("v3 data needs Raft".into()).into()) })
    }

    fn restore_mark(&self) -> RestoreMark {
        self.acceptors.restore_mark()
    }

    fn get(&self, key: Key, _: Consistency, admission: Admission) -> Reply<'_, Option<Node>> {
        Box::pin(async move {
            let read = self.acceptors.shards().get(key, Some(&admission)).await?;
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
            let list = |answer| ListNodes { name, admission, answer };
            let listed = self.acceptors.shards().ask_first(list).await??;
            Ok(listed.map(|nodes| Listing::new(None, nodes)))
        })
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
        Box::pin(async move { self.acceptors.shards().ask_first(start).await? })
    }

    fn ttl_counts(&self) -> TtlCounts {
        let Published { tracked, expired, .. } = &*self.published;
        let [tracked, expired] = [tracked, expired].map(|count| count.load(Ordering::Relaxed));
        TtlCounts { tracked, expired }
    }
}
