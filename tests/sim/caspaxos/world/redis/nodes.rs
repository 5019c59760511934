//! Puts the server's Redis queues in front of each simulated proposer.
//!
//! A node's tasks run on a paused runtime whose clock follows the world's. They advance only when
//! the world [runs](World::run_redis_node) them, and end when their proposer crashes.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use caspaxos::{CommandId, Event, Failure, Leases};
use futures::FutureExt;
use futures::future::LocalBoxFuture;
use identity::{FeatureLevel, RestoreMark};
use kv::{Command, Key, KeyResponse, Outcome, RequestError};
use redis_commands::{Action, Request, ScriptCache, Session, pipeline};
use service::limits::admission::Admission;
use service::redis::RedisQueues;
use service::redis::registers::{Operation, Proposers, Registers};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;
use tokio::task::LocalSet;

use super::super::World;
use crate::caspaxos::proposer::CommandOptions;
use crate::environment::Simulated;

const TIMEOUTS_MS: [u64; 3] = [25, 60, 60];

thread_local! {
    /// All nodes of a thread share it, and so their interpreter, which is costly to start.
    static SCRIPTS: Arc<ScriptCache> = Arc::default();
}

pub fn session() -> Session {
    Session::new(1, SCRIPTS.with(Arc::clone))
}

/// The request for a command on a key, or for the end of a transaction.
pub fn parse<'a>(
    session: &mut Session,
    words: impl IntoIterator<Item = &'a str>,
) -> Option<Request> {
    match session.task(words.into_iter().map(|word| word.to_owned().into()).collect(), true) {
        redis_commands::Task::Action(Action::Run(request)) => Some(request),
        _ => None,
    }
}

/// An operation on its way to a proposer.
struct Submitted {
    key: Key,
    operation: Operation,
    admission: Admission,
    answer: oneshot::Sender<Result<(KeyResponse, Leases), RequestError>>,
}

/// What a node's tasks and its proposer tell each other.
#[derive(Default)]
pub struct Mailbox {
    submitted: Mutex<Vec<Submitted>>,
    expected_writes: Mutex<Vec<Key>>,
    index_floor: AtomicU64,
    level_and_mark: Mutex<(FeatureLevel, RestoreMark)>,
    /// The time that a majority's clocks have reached, if the node knows it.
    pub time: Mutex<Option<Duration>>,
}

impl Proposers for Mailbox {
    fn level_and_mark(&self) -> (FeatureLevel, RestoreMark) {
        *self.level_and_mark.lock().unwrap()
    }

    fn index_floor(&self) -> u64 {
        self.index_floor.load(Relaxed)
    }

    fn unix_ms(&self) -> Option<i64> {
        self.time.lock().unwrap().map(|time| time.as_millis() as i64)
    }

    /// The other clients of the world keep a proposer's configuration current.
    fn catch_up(&self) -> LocalBoxFuture<'_, Result<(), RequestError>> {
        Box::pin(async { Ok(()) })
    }

    fn expect_writes(&self, keys: Vec<Key>) {
        self.expected_writes.lock().unwrap().extend(keys);
    }

    fn run(
        &self,
        key: Key,
        operation: Operation,
        admission: Admission,
    ) -> LocalBoxFuture<'_, Result<(KeyResponse, Leases), RequestError>> {
        let (answer, result) = oneshot::channel();
        self.submitted.lock().unwrap().push(Submitted { key, operation, admission, answer });
        Box::pin(async { result.await.expect("every command is answered") })
    }
}

/// One life of a node.
pub struct Node {
    pub life: u64,
    pub tasks: LocalSet,
    pub queues: Arc<RedisQueues>,
    pub pipelines: Arc<pipeline::Node>,
    pub mailbox: Arc<Mailbox>,
    environment: Arc<Simulated>,
}

pub struct Nodes {
    all: BTreeMap<usize, Node>,
    /// The commands in flight, each with its node.
    awaited: BTreeMap<CommandId, (usize, Submitted)>,
    /// Those of the command that is being answered.
    pub latest_leases: Leases,
    pub now_us: Arc<AtomicU64>,
    pub step: Arc<AtomicU64>,
    runtime: LazyCell<Runtime>,
    runtime_us: u64,
}

impl Default for Nodes {
    fn default() -> Nodes {
        let start =
            || Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        Nodes {
            all: BTreeMap::new(),
            awaited: BTreeMap::new(),
            latest_leases: Leases::default(),
            now_us: Arc::default(),
            step: Arc::default(),
            runtime: LazyCell::new(start),
            runtime_us: 0,
        }
    }
}

impl Nodes {
    pub fn awaits(&self, id: CommandId) -> bool {
        self.awaited.contains_key(&id)
    }

    pub fn options_of(&self, id: CommandId) -> Option<CommandOptions> {
        Some(match &self.awaited.get(&id)?.1.operation {
            Operation::Command(_, lifetime, run) => {
                CommandOptions { lifetime: Some(*lifetime), run: *run, function: None }
            }
            Operation::Plain(_) => CommandOptions { lifetime: None, run: None, function: None },
            Operation::Function(it) => {
                CommandOptions { lifetime: None, run: None, function: Some(it.clone()) }
            }
        })
    }
}

impl World {
    /// Lets the rules see the time, wherever the next event evaluates a request.
    pub(in super::super) fn set_redis_clocks(&self) {
        let nodes = &self.redis.nodes;
        nodes.now_us.store(self.now, Relaxed);
        nodes.step.store(self.step, Relaxed);
        for (index, node) in &nodes.all {
            let sleeps_until = self.proposers[*index].sleeps_until;
            node.environment.note_pause_until(Duration::from_micros(sleeps_until.min(self.now)));
        }
    }

    pub(super) fn is_serving(&self, node: usize) -> bool {
        self.can_coordinate(node) && self.now >= self.proposers[node].sleeps_until
    }

    /// The current life of a node.
    pub(super) fn redis_node(&mut self, index: usize) -> &Node {
        let has_key_order = self.has_key_order();
        let life = self.proposers[index].life;
        let nodes = &mut self.redis.nodes;
        if nodes.all.get(&index).is_none_or(|it| it.life != life) {
            let now_us = nodes.now_us.clone();
            let environment =
                Simulated::new(self.seed, move || Duration::from_micros(now_us.load(Relaxed)));
            let timeout = Duration::from_millis(*seeds::pick(&mut self.random, &TIMEOUTS_MS));
            let mailbox = Arc::<Mailbox>::default();
            let admitter = environment.admitter(timeout, Default::default());
            let registers =
                Registers { admitter, proposers: Some(mailbox.clone()), awaits_restore: false };
            let queues = RedisQueues::new(registers, SCRIPTS.with(Arc::clone));
            let pipelines = queues.pipelines(has_key_order);
            let tasks = LocalSet::new();
            nodes.all.insert(index, Node { life, tasks, queues, pipelines, mailbox, environment });
        }
        &nodes.all[&index]
    }

    /// Runs a node's tasks until they wait, and gives their operations to its proposer.
    pub(super) fn run_redis_node(&mut self, index: usize) -> Result<(), String> {
        let life = self.redis_node(index).life;
        if !self.is_serving(index) {
            return Ok(());
        }
        let Nodes { all, runtime, runtime_us, .. } = &mut self.redis.nodes;
        let node = all.get_mut(&index).expect("it has a life");
        let configuration = self.proposers[index].configuration();
        *node.mailbox.level_and_mark.lock().unwrap() =
            (configuration.feature_level(), configuration.restore_mark());
        node.mailbox.index_floor.store(configuration.index_floor(), Relaxed);
        let elapsed = Duration::from_micros(self.now - std::mem::replace(runtime_us, self.now));
        runtime.block_on(async {
            tokio::time::advance(elapsed).await;
            (&mut node.tasks).now_or_never();
        });
        let submitted = std::mem::take(&mut *node.mailbox.submitted.lock().unwrap());
        let expected = std::mem::take(&mut *node.mailbox.expected_writes.lock().unwrap());
        expected.into_iter().try_for_each(|it| self.give(index, life, Event::WriteExpected(it)))?;
        submitted.into_iter().try_for_each(|it| self.submit_for_redis(index, life, it))
    }

    fn submit_for_redis(&mut self, node: usize, life: u64, it: Submitted) -> Result<(), String> {
        if self.proposers[node].life != life {
            return Ok(());
        }
        self.commands += 1;
        let id = self.commands;
        let submission = match &it.operation {
            Operation::Plain(submission) | Operation::Command(submission, ..) => submission.clone(),
            // The function takes its place.
            Operation::Function(_) => Command::Get.into(),
        };
        let deadline = Duration::from_micros(self.now) + it.admission.timeout;
        let event = Event::Submitted { id, key: it.key.clone(), submission, deadline };
        self.redis.nodes.awaited.insert(id, (node, it));
        self.proposers[node].serving.insert(id);
        self.give(node, life, event)
    }

    pub(in super::super) fn on_redis_answer(
        &mut self,
        id: CommandId,
        result: Result<Outcome, Failure>,
    ) -> Result<(), String> {
        let nodes = &mut self.redis.nodes;
        let (node, Submitted { answer, admission, .. }) =
            nodes.awaited.remove(&id).expect("it is awaited");
        // A permit reads the runtime's clock when it ends.
        drop((admission, nodes.runtime.enter()));
        let _ = answer.send(match result {
            Ok(outcome) => {
                let index = outcome.after.modified_index;
                Ok((KeyResponse { index, outcome, position: None }, nodes.latest_leases))
            }
            Err(Failure::Unknown) => Err(RequestError::Unknown(String::new())),
            Err(failure) => Err(RequestError::Failed(failure.to_string())),
        });
        self.run_redis_node(node)
    }
}
