//! The client's side of a CASPaxos command on one key. It builds the command, hands it to the key's
//! *shard* (one of the node's proposer actors), and turns the outcome into a key (`Node`) or an
//! event of etcd's v2 API. All of it runs on the caller's thread. Start at `Shards::submit`.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::atomic::Ordering;
use std::time::Duration;

use actix::{Addr, Handler, Message};
use caspaxos::{Lease, Leases, Lifetime};
use identity::RestoreMark;
use kv::v2::{Error, ErrorCode, Event, Failure, Indexed, Node, Ttl, Write};
use kv::{Command, Key, KeyResponse, RequestError, Submission, Verdict};
use service::consensus::handoff;
use service::consensus::handoff::Handoff;
use service::limits::admission::Admission;
use service::redis::registers::Operation;
use tokio::sync::oneshot;

use super::Proposer;
use super::messages::{ExpectWrites, OpenInbox, Overdue, Published, Remaining, Submit, TimeLeases};

pub(crate) const STOPPED: &str = "the node stopped before the request finished";

/// While expiry lags by more than this, the response to a write that adds a TTL is delayed.
const TOLERATED_LAG_MS: u64 = 1000;
/// The delay is `(lag - TOLERATED_LAG_MS) / LAG_PER_DELAY`, up to `MAX_DELAY_MS`.
const LAG_PER_DELAY: u64 = 50;
const MAX_DELAY_MS: u64 = 100;

/// The proposers of a node, each of which owns a share of the keys. The first one also serves
/// listings, expiry and watches for all keys.
#[derive(Clone, Copy)]
pub(crate) struct Shards<'a> {
    pub proposers: &'a [Addr<Proposer>],
    /// One batching queue to each proposer. If this is empty, commands go to their mailboxes.
    pub handoffs: &'a [Handoff<Submit>],
    /// The first shard's expiry state; `None` unless the commands come from clients.
    pub(crate) published: Option<&'a Published>,
    /// The timeout of the node's own commands, which come without an admission.
    pub timeout: Duration,
}

impl<'a> Shards<'a> {
    /// Addresses the proposers through their mailboxes.
    pub fn new(proposers: &'a [Addr<Proposer>]) -> Self {
        Shards {
            proposers,
            handoffs: &[],
            published: None,
            timeout: config::DEFAULT_REQUEST_TIMEOUT,
        }
    }

    /// Only the first shard, whose state the node's `ProposerView` shows.
    pub(crate) fn first(self) -> Self {
        Shards { proposers: &self.proposers[..1], ..self }
    }

    /// Opens a new batching queue to each proposer.
    pub(crate) fn open_inboxes(self) -> Vec<Handoff<Submit>> {
        handoff::attach();
        let open = |proposer: &Addr<Proposer>| {
            let (handoff, inbox) = handoff::channel();
            proposer.do_send(OpenInbox(inbox));
            handoff
        };
        self.proposers.iter().map(open).collect()
    }

    /// Runs an operation on the key's shard, and returns the key's *leases* (TTLs) before and
    /// after. Only the first shard times leases. So for a key of another shard, this asks the first
    /// shard which leases have run out (if any is due), and afterwards tells it of the new lease.
    pub(crate) async fn submit(
        self,
        key: Key,
        operation: Operation,
        admission: Option<&Admission>,
    ) -> Result<(KeyResponse, Leases), RequestError> {
        // If the proposer stops, a write may still have taken effect.
        let stopped =
            if operation.is_read() { RequestError::Stopped } else { RequestError::Unknown };
        let mut timeout = admission.map_or(self.timeout, |admission| admission.timeout);
        let permit = admission.map(|admission| admission.permit.clone());
        let (answer, result) = oneshot::channel();
        let shard = shard_of(&key, self.proposers.len());
        // The key's own shard does not time its lease. A `Plain` operation sets no TTL.
        let is_untimed = shard > 0 && !matches!(operation, Operation::Plain(_));
        let untimed = is_untimed.then(|| key.clone());
        let mut overdue = Vec::new();
        if is_untimed && self.published.is_some_and(|it| it.expires_soon.load(Ordering::Relaxed)) {
            let asked = Box::pin(self.ask_first(|answer| Overdue { key: key.clone(), answer }));
            let began = tokio::time::Instant::now();
            overdue = asked.await?;
            timeout = timeout.saturating_sub(began.elapsed());
        }
        let command = Submit { key, operation, timeout, answer, permit, overdue };
        let result = match self.handoffs.get(shard) {
            Some(handoff) => {
                handoff.send(command);
                handoff.wait(result).await
            }
            None => {
                self.proposers[shard].do_send(command);
                result.await
            }
        };
        let (answer, mut leases) = result.map_err(|_| stopped(STOPPED.into()))??;
        if let Some(key) = untimed.filter(|_| leases.before.or(leases.after).is_some()) {
            // Boxed to keep the futures of ordinary requests small.
            let timed = Box::pin(self.ask_first(move |answer| TimeLeases { key, leases, answer }));
            leases = timed.await.unwrap_or(leases);
        }
        if let (None, Some(lease)) = (leases.before, leases.after)
            && let Some(delay) = self.back_pressure(lease)
        {
            Box::pin(tokio::time::sleep(delay)).await;
        }
        Ok((answer.unless_refused()?, leases))
    }

    /// Tells each shard which of its keys will probably be written soon.
    pub(crate) fn expect_writes(self, mut keys: Vec<Key>) {
        for (shard, proposer) in self.proposers.iter().enumerate() {
            let is_own = |key: &mut Key| shard_of(key, self.proposers.len()) == shard;
            let own = Vec::from_iter(keys.extract_if(.., is_own));
            if !own.is_empty() {
                proposer.do_send(ExpectWrites(own));
            }
        }
    }

    /// How long to hold back the client that created a lease, so that expiry can catch up.
    fn back_pressure(self, lease: Lease) -> Option<Duration> {
        let lag_ms = self.published?.expiry_lag_ms.load(Ordering::Relaxed);
        let delay_ms = (lag_ms.checked_sub(TOLERATED_LAG_MS)? / LAG_PER_DELAY).min(MAX_DELAY_MS);
        // Cap the delay at a tenth of the TTL, so that a short-lived lock stays usable.
        Some(Duration::from_millis(delay_ms).min(lease.ttl() / 10))
    }

    pub(crate) async fn ask_first<M, T>(
        self,
        message: impl FnOnce(oneshot::Sender<T>) -> M,
    ) -> Result<T, RequestError>
    where
        M: Message<Result = ()> + Send + 'static,
        Proposer: Handler<M> + actix::Actor<Context = actix::Context<Proposer>>,
    {
        let (answer, result) = oneshot::channel();
        self.proposers[0].do_send(message(answer));
        result.await.map_err(|_| RequestError::Stopped(STOPPED.into()))
    }

    /// The time left on a lease, or its full TTL if the first shard has stopped.
    pub async fn remaining(self, key: &Key, lease: Option<Lease>) -> Option<Ttl> {
        let lease = lease?;
        let asked = self.ask_first(|answer| Remaining { key: key.clone(), lease, answer });
        Some(asked.await.unwrap_or(Ttl::from_millis(lease.ttl().as_millis() as u64)))
    }

    pub async fn get(
        self,
        key: Key,
        admission: Option<&Admission>,
    ) -> Result<Indexed<Node>, RequestError> {
        let (answer, leases) = self.submit(key.clone(), Command::Get.into(), admission).await?;
        let node = Node::from_record(key, answer.outcome.after).with_ttl(leases.remaining_after);
        Ok(Indexed::new(node, answer.index, None))
    }

    /// Runs a v2 write. `run` identifies the restore that sent it, or is `None` for a client.
    pub(crate) async fn write(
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
        let operation = Operation::Command(submission, lifetime, run);
        let (answer, leases) = self.submit(key.clone(), operation, Some(admission)).await?;
        if answer.outcome.verdict != Verdict::Done {
            return Err(Error::from_answer(&write.name, write.operation.compare(), &answer).into());
        }
        let mut event = Event::from_outcome(write.operation.action(), key, answer.outcome);
        event.refresh = write.refresh;
        event.node.ttl = write.ttl_seconds.map(Ttl::from_seconds);
        if let Some(previous) = &mut event.prev_node {
            previous.ttl = leases.remaining_before;
        }
        Ok(Indexed::new(event, answer.index, None))
    }
}

pub(crate) fn key_of(write: &Write) -> Result<Key, Error> {
    let key = Key::try_from(write.name.as_str());
    key.map_err(|why| Error::new(ErrorCode::InvalidField, why.to_string(), 0))
}

/// Returns the index of the shard that serves `key`, out of `shards`.
pub(crate) fn shard_of(key: &Key, shards: usize) -> usize {
    if shards == 1 {
        return 0;
    }
    let mut hasher = DefaultHasher::new();
    key.hash(&mut hasher);
    (hasher.finish() % shards as u64) as usize
}
