//! Runs Redis requests on this node's *registers*, the CASPaxos keys that store Redis's keys.
//!
//! All connection threads share one queue per key. A request that finds its key idle commits in
//! its connection's task. If others have arrived by then, a new task commits batches until the
//! queue is empty. [`redis_commands::commit()`] makes the decisions.
//!
//! A connection calls `RedisQueues::run` for a request that runs alone, and `submit` for concurrent
//! ones. Its *pipeline* holds its commands in flight. A *guess* is a key's cached recent state,
//! which may save a round trip but is validated before a reply depends on it. A `Turn` makes a
//! deletion wait for its connection's earlier writes.
//!
//! `is_planted!` guards a deliberate bug that only tests can enable. It is false in production.

mod register;
pub mod registers;
mod scripts;
mod state_cache;

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use identity::is_planted;
use kv::{Key, RequestError};
use redis_commands::pipeline::{Clock, Ended, Node, Pause, Turn};
use redis_commands::{
    Batch, Committed, Failed, MAX_REPLY_BYTES, Queues, Reply, Request, ScriptCache, State,
};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use self::register::KeyRegister;
use self::scripts::Scripts;
use self::state_cache::StateCache;
use crate::clients::Requester;
use crate::limits::admission::MAX_COMMANDS;
use crate::memory::{Reservation, SMALL_BYTES};
use crate::node::context::Context;
use crate::redis::registers::Registers;

/// A queued read reply is kept only if this much memory stays free for sending earlier replies.
const SENDING_ROOM_BYTES: usize = 2 * MAX_REPLY_BYTES;

/// A request's result, on its way to the connection.
pub struct Delivery {
    pub ended: Ended,
    /// Present if the reply is large and may have to wait for earlier ones.
    pub memory: Option<Reservation>,
}

impl Delivery {
    pub fn stopped() -> Delivery {
        let unknown = RequestError::Unknown("the node stopped during the request".into());
        Delivery { ended: Err(unknown).into(), memory: None }
    }

    /// Reserves memory for a large reply. Drops the reply unless `room_bytes` would remain free.
    fn reserve(&mut self, context: &Context, room_bytes: usize) {
        let Some(Ok(reply)) = &self.ended.result else { return };
        // Cap the size, because the replies to reads in one batch share a single copy of the value.
        let bytes = reply.size_bytes().min(MAX_REPLY_BYTES);
        if bytes > SMALL_BYTES {
            self.memory = context.memory().read_responses.try_reserve(bytes + room_bytes);
            self.memory.iter_mut().for_each(|memory| memory.shrink_to(bytes));
            self.ended.result.take_if(|_| self.memory.is_none());
        }
    }
}

struct Waiter {
    reply: oneshot::Sender<Delivery>,
    /// The request is not started after this time. A batch uses its last request's deadline.
    deadline: Instant,
    /// Whether its connection may have other requests in flight.
    is_concurrent: bool,
    turn: Option<Arc<Turn>>,
    /// The client. A batch is charged to the client of its first request.
    requester: Requester,
}

impl Waiter {
    fn respond(self, context: &Context, result: Result<Reply, RequestError>, value_bytes: usize) {
        self.turn.iter().for_each(|turn| turn.end(result.as_ref().err()));
        let ended = Ended { result: Some(result), value_bytes };
        let mut delivery = Delivery { ended, memory: None };
        if self.is_concurrent {
            // A write cannot be rerun, so its reply is kept even if only half as much stays free.
            let room_bytes = if self.turn.is_some() { MAX_REPLY_BYTES } else { SENDING_ROOM_BYTES };
            delivery.reserve(context, room_bytes);
        }
        // The client may have disconnected.
        let _ = self.reply.send(delivery);
    }
}

struct NodeClock(Arc<Context>);

impl Clock for NodeClock {
    fn now(&self) -> Duration {
        self.0.environment.now()
    }

    fn latest_pause(&self, now: Duration) -> Option<Pause> {
        self.0.environment.latest_pause(now)
    }

    fn timeout_for(&self, bytes: usize) -> Duration {
        self.0.timeout_for(bytes)
    }
}

/// A node's waiting Redis requests, and its scripts.
pub struct RedisQueues {
    pub registers: Registers,
    queues: Mutex<Queues<Waiter>>,
    guesses: StateCache,
    scripts: Scripts,
}

impl RedisQueues {
    pub fn new(registers: Registers, cache: Arc<ScriptCache>) -> Arc<RedisQueues> {
        let scripts = Scripts::new(cache, registers.admitter.context.environment.thread_clock());
        let guesses = StateCache::new();
        Arc::new(RedisQueues { registers, queues: Mutex::default(), guesses, scripts })
    }

    pub fn scripts(&self) -> Arc<ScriptCache> {
        self.scripts.quick.cache.clone()
    }

    /// Creates the state shared by the pipelines of the node's connections.
    pub fn pipelines(&self, is_key_order: bool) -> Arc<Node> {
        Node::new(NodeClock(self.context().clone()), is_key_order, MAX_COMMANDS)
    }

    fn context(&self) -> &Arc<Context> {
        &self.registers.admitter.context
    }

    /// Runs a request. The thread must have a `LocalSet`. The future should run to its end:
    /// dropping it may fail the requests that wait behind it.
    ///
    /// Every error but [`RequestError::Unknown`] means that nothing was changed.
    pub async fn run(self: &Arc<Self>, request: Request) -> Result<Reply, RequestError> {
        let deadline = Instant::now() + self.context().timeout();
        let Some(key) = request.key().cloned() else {
            // Yield, or a pipeline of keyless requests would never let other tasks run.
            tokio::task::yield_now().await;
            let batch = Batch::new(vec![request]);
            let mut evaluation = self.scripts.evaluate(&batch, &State::default(), deadline).await?;
            return Ok(evaluation.replies.remove(0));
        };
        if self.lock().try_begin(&key, &request) {
            let committer = Committer { node: self.clone(), key, is_done: false };
            return committer.commit_first(request, deadline).await;
        }
        let (reply, result) = oneshot::channel();
        let requester = Requester::current();
        let waiter = Waiter { reply, deadline, is_concurrent: false, turn: None, requester };
        self.enqueue(key, request, waiter)?;
        let delivery = result.await.unwrap_or_else(|_| Delivery::stopped());
        delivery.ended.result.expect("only replies to concurrent requests are dropped")
    }

    /// Runs Paxos's prepare phase early for the keys that a pipeline will soon write. It skips keys
    /// with a guess: this node has either just written them, or polls a lock whose holder a prepare
    /// would disturb.
    pub fn expect_writes(&self, mut keys: Vec<Key>) {
        keys.retain(|key| !self.guesses.contains(key));
        if !keys.is_empty() {
            self.registers.expect_writes(keys);
        }
    }

    /// Queues a request immediately, and commits it in another task. For a write, `turn` is its
    /// position in the order of its connection's writes.
    pub fn submit(
        self: &Arc<Self>,
        request: Request,
        turn: Option<Arc<Turn>>,
    ) -> Result<oneshot::Receiver<Delivery>, RequestError> {
        let key = request.key().expect("it has a key").clone();
        let (reply, result) = oneshot::channel();
        let deadline = Instant::now() + self.context().timeout();
        let waiter =
            Waiter { reply, deadline, is_concurrent: true, turn, requester: Requester::current() };
        self.enqueue(key, request, waiter).map(|()| result)
    }

    fn enqueue(
        self: &Arc<Self>,
        key: Key,
        request: Request,
        waiter: Waiter,
    ) -> Result<(), RequestError> {
        let was_idle = self.lock().push(&key, request, waiter)?;
        if was_idle {
            let committer = Committer { node: self.clone(), key, is_done: false };
            tokio::task::spawn_local(committer.run());
        }
        Ok(())
    }

    /// Commits a batch, which must be this node's only batch in flight for the key.
    async fn commit(
        &self,
        key: &Key,
        batch: &Batch,
        deadline: Instant,
    ) -> Result<Vec<Reply>, Failed> {
        let register =
            KeyRegister { registers: &self.registers, scripts: &self.scripts, key, deadline };
        let may_write = !batch.requests().iter().all(Request::is_read_only);
        let guess = may_write.then(|| self.guesses.take(key)).flatten();
        let Committed { replies, state } = redis_commands::commit(batch, guess, &register).await?;
        if may_write {
            self.guesses.put(key, state);
        }
        Ok(replies)
    }

    fn lock(&self) -> MutexGuard<'_, Queues<Waiter>> {
        self.queues.lock().expect("a panic ends the process")
    }
}

/// Commits one key's queued requests, one batch at a time, until the queue is empty.
struct Committer {
    node: Arc<RedisQueues>,
    key: Key,
    is_done: bool,
}

impl Committer {
    /// Commits the request that found the key idle, and leaves later ones to a task.
    async fn commit_first(
        mut self,
        request: Request,
        deadline: Instant,
    ) -> Result<Reply, RequestError> {
        let result = self.node.commit(&self.key, &Batch::new(vec![request]), deadline).await;
        if let Some((requests, waiters)) = self.take() {
            tokio::task::spawn_local(async move {
                self.commit(requests, waiters).await;
                self.run().await;
            });
        }
        result.map(|mut replies| replies.remove(0)).map_err(|failed| failed.rejection)
    }

    async fn run(mut self) {
        while let Some((requests, waiters)) = self.take() {
            self.commit(requests, waiters).await;
        }
    }

    fn take(&mut self) -> Option<(Vec<Request>, Vec<Waiter>)> {
        let next = self.node.lock().take(&self.key);
        self.is_done = next.is_none();
        next
    }

    async fn commit(&self, mut requests: Vec<Request>, mut waiters: Vec<Waiter>) {
        if let Some(Waiter { turn: Some(turn), deadline, .. }) = waiters.first() {
            // Wait for the connection's earlier writes. A timeout is handled below, as overdue.
            let _ = timeout_at(*deadline, turn.wait()).await;
        }
        let now = Instant::now();
        let overdue = waiters.iter().take_while(|waiter| waiter.deadline <= now).count();
        requests.drain(..overdue);
        for waiter in waiters.drain(..overdue) {
            let why = "the request timed out behind earlier ones on its key";
            waiter.respond(self.node.context(), Err(RequestError::Failed(why.into())), 0);
        }
        let Some(deadline) = waiters.last().map(|waiter| waiter.deadline) else { return };
        let batch = Batch::new(requests);
        let commit = self.node.commit(&self.key, &batch, deadline);
        let result = waiters[0].requester.clone().scope(commit).await;

        // A batch may end early. Its remaining requests had no effect, and go back into the queue.
        let ended = result.as_ref().map_or_else(|failed| failed.requests, Vec::len);
        if ended < waiters.len() {
            self.node.lock().put_back(&self.key, &batch, waiters.split_off(ended));
        }
        match result {
            Ok(replies) => {
                for (waiter, reply) in waiters.into_iter().zip(replies) {
                    waiter.respond(self.node.context(), Ok(reply), batch.found_bytes());
                }
            }
            Err(Failed { mut rejection, .. }) => {
                if is_planted!(HidesUnknownCommits) {
                    rejection = RequestError::Overloaded;
                }
                waiters
                    .into_iter()
                    .for_each(|each| each.respond(self.node.context(), Err(rejection.clone()), 0));
            }
        }
    }
}

/// Releases the key if this thread stops early, so that it does not stay busy for other threads.
impl Drop for Committer {
    fn drop(&mut self) {
        if !self.is_done {
            let waiters = self.node.lock().abandon(&self.key);
            waiters.into_iter().for_each(|waiter| {
                waiter.respond(self.node.context(), Err(RequestError::Stopping), 0)
            });
        }
    }
}
