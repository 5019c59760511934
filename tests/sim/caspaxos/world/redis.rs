//! Redis clients, whose batches of commands and scripts go through [`resp::commit`].
//!
//! They increment and read one counter. Each increment must return another number, no reply may
//! be older than one that preceded its request, and a failed increment must not count. Some
//! increments are transactions with `WATCH`, and some requests are withdrawn between two attempts.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::rc::Rc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, LazyLock};
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use bytes::Bytes;
use caspaxos::{ChangeFunction, CommandId, Event, Failure, Lifetime};
use futures::future::LocalBoxFuture;
use kv::{Command, Compare, Key, Outcome, Record, Refusal, Verdict};
use rand::Rng;
use resp::{
    Action, Batch, Budget, Committed, Evaluation, Failed, Interpreter, Register, Reply, Request,
    ScriptCache, Session, State, Swap, WITHDRAWN, Write,
};

use super::{Flaw, Happening, World};

const CLIENTS: usize = 2;
const SCRIPT: &str = "local n = (redis.call('get', KEYS[1]) or 0) + 1 \
                      redis.call('set', KEYS[1], n) return n";

thread_local! {
    static SCRIPTS: Arc<ScriptCache> = Arc::default();
    static LUA: RefCell<Interpreter> =
        Interpreter::new(Budget::FULL, SCRIPTS.with(Arc::clone), stopped_clock).into();
}

/// Scripts take no time, so that a seed repeats itself.
fn stopped_clock() -> Instant {
    static ORIGIN: LazyLock<Instant> = LazyLock::new(Instant::now);
    *ORIGIN
}

/// What a commit asks of a proposer, and the result.
#[derive(Default)]
struct Exchange {
    asked: Option<(Command, Option<ChangeFunction>)>,
    result: Option<Result<Outcome, Refusal>>,
    is_overdue: bool,
}

#[derive(Clone)]
struct SimRegister(Rc<RefCell<Exchange>>, Flaw);

impl SimRegister {
    async fn run(
        &self,
        command: Command,
        function: Option<ChangeFunction>,
    ) -> Result<Outcome, Refusal> {
        self.0.borrow_mut().asked = Some((command, function));
        poll_fn(|_| self.0.borrow_mut().result.take().map_or(Poll::Pending, Poll::Ready)).await
    }
}

fn state_of(record: Record) -> State {
    State { value: record.value, index: record.modified_index, ttl_ms: None }
}

fn value_of(write: Write) -> Bytes {
    let Write::Set(value, _) = write else { panic!("no request renews or deletes: {write:?}") };
    value
}

impl Register for SimRegister {
    async fn read(&self) -> Result<State, Refusal> {
        Ok(state_of(self.run(Command::Get, None).await?.after))
    }

    async fn change(&self, batch: &Batch) -> Result<(State, State), Refusal> {
        let (batch, remembers) = (batch.clone(), self.changes_with_scripts());
        let function = ChangeFunction::new(move |current| {
            let evaluate = |state: &State| LUA.with_borrow_mut(|lua| batch.evaluate(state, lua));
            let write = match remembers {
                true => batch.change_at(state_of(current.record.clone()), 0, evaluate)?,
                false => batch.change(current.record.value.as_ref(), false)?,
            };
            Some((Command::Set(value_of(write)), Lifetime::Permanent))
        });
        let Outcome { before, after, .. } = self.run(Command::Delete, Some(function)).await?;
        Ok((state_of(before), state_of(after)))
    }

    async fn swap(&self, expected: Option<u64>, write: Write) -> Result<Swap, Refusal> {
        let command = match expected {
            None => Command::Create(value_of(write)),
            index => Command::CompareAndSwap(Compare { value: None, index }, value_of(write)),
        };
        let Outcome { verdict, after, .. } = self.run(command, None).await?;
        let swap = if verdict == Verdict::Done { Swap::Done } else { Swap::Conflict };
        Ok(swap(state_of(after)))
    }

    async fn evaluate(&self, batch: &Batch, state: &State) -> Result<Evaluation, Refusal> {
        Ok(LUA.with_borrow_mut(|lua| batch.evaluate(state, lua)).expect("the budget is final"))
    }

    fn is_overdue(&self) -> bool {
        self.0.borrow().is_overdue
    }

    fn changes_with_scripts(&self) -> bool {
        self.1 != Flaw::ForgetsEvaluations
    }
}

/// A batch that is being committed.
struct Commit {
    client: usize,
    /// The proposer, and its life.
    node: (usize, u64),
    /// Which of the requests are increments.
    increments: Vec<bool>,
    /// The highest reply before it began.
    least: i64,
    deadline: u64,
    register: SimRegister,
    future: LocalBoxFuture<'static, Result<Committed, Failed>>,
}

#[derive(Default)]
pub struct Redis {
    /// By the command for which each waits.
    commits: BTreeMap<CommandId, (Commit, Option<ChangeFunction>)>,
    /// The last state that each proposer's node has seen.
    guesses: BTreeMap<usize, State>,
    /// The increments that may have taken effect.
    possible: i64,
    highest: i64,
    returned: BTreeSet<i64>,
}

impl Redis {
    pub fn awaits(&self, id: CommandId) -> bool {
        self.commits.contains_key(&id)
    }

    pub fn function_of(&self, id: CommandId) -> Option<ChangeFunction> {
        self.commits.get(&id)?.1.clone()
    }

    fn check(&mut self, reply: &Reply, is_increment: bool, least: i64) -> Result<i64, String> {
        let count = match reply {
            Reply::Integer(count) => *count,
            Reply::Bulk(text) => String::from_utf8_lossy(text).parse().unwrap_or(-1),
            Reply::Null => 0,
            Reply::Array(replies) => return self.check(&replies[1], is_increment, least),
            other => return Err(format!("an unexpected Redis reply: {other:?}")),
        };
        if count < least + i64::from(is_increment) || (is_increment && !self.returned.insert(count))
        {
            return Err(format!("a Redis increment was lost: {count} after {least}"));
        } else if count > self.possible {
            return Err(format!("a Redis counter is too high: {count} of {}", self.possible));
        }
        self.highest = self.highest.max(count);
        Ok(count)
    }
}

fn request(words: &[&'static str]) -> Request {
    let words = words.iter().map(|word| Bytes::from(*word)).collect();
    match Session::new(1, SCRIPTS.with(Arc::clone)).handle(words, true) {
        Action::Run(request) => request,
        _ => panic!("it is a command on a key"),
    }
}

/// Writes the successor of the value in `seen`, and reads it back.
fn transaction(seen: &State, is_watched: bool) -> Request {
    let mut session = Session::new(1, SCRIPTS.with(Arc::clone));
    let count = seen.value.as_ref().and_then(|it| str::from_utf8(it).ok()?.parse().ok());
    let set = format!("SET n {}", count.unwrap_or(0) + 1);
    let words = |line: &str| line.split(' ').map(|word| word.to_owned().into()).collect();
    if is_watched {
        session.task(words("WATCH n"), true);
        session.watched(seen);
    }
    match ["MULTI", &set, "GET n", "EXEC"].map(|line| session.handle(words(line), true)) {
        [.., Action::Run(request)] => request,
        _ => panic!("EXEC is a request"),
    }
}

impl World {
    /// They run in the seeds with locks that lack the counter with a TTL.
    pub(super) fn plan_redis_clients(&mut self) {
        if !self.has_counter() {
            (0..CLIENTS).for_each(|client| self.plan(0, Happening::RedisClientWakes(client)));
        }
    }

    pub(super) fn on_redis_client(&mut self, client: usize) -> Result<(), String> {
        let proposer = self.random.random_range(0..self.proposers.len());
        if self.is_settling {
            return Ok(());
        } else if !self.can_coordinate(proposer) {
            self.plan(10_000, Happening::RedisClientWakes(client));
            return Ok(());
        }
        let commands: [&[&str]; 3] = [&["GET", "n"], &["INCR", "n"], &["EVAL", SCRIPT, "1", "n"]];
        let count = self.random.random_range(1..=3);
        let drawn: Vec<&[&str]> =
            (0..count).map(|_| *seeds::pick(&mut self.random, &commands)).collect();
        let mut requests: Vec<Request> = drawn.into_iter().map(request).collect();
        if let Some(seen) = self.redis.guesses.get(&self.random.random_range(0..CLIENTS)) {
            let position = self.random.random_range(0..=count);
            requests.insert(position, transaction(seen, self.flaw != Flaw::IgnoresWatch));
        }
        for request in &mut requests {
            let (asked, patience) = (AtomicU32::new(0), self.random.random_range(1..12));
            request.withdraw_when(move || asked.fetch_add(1, Ordering::Relaxed) >= patience);
        }
        let increments: Vec<bool> = requests.iter().map(|it| !it.is_read_only()).collect();
        self.redis.possible += increments.iter().filter(|it| **it).count() as i64;
        let batch = Batch::new(requests);
        let guess = self.redis.guesses.remove(&proposer);
        let register = SimRegister(Rc::default(), self.flaw);
        let shared = register.clone();
        let deadline = self.now + self.random.random_range(10_000..100_000);
        self.continue_commit(Commit {
            client,
            node: (proposer, self.proposers[proposer].life),
            increments,
            least: self.redis.highest,
            deadline,
            register,
            future: Box::pin(async move { resp::commit(&batch, guess, &shared).await }),
        })
    }

    pub(super) fn on_redis_answer(
        &mut self,
        id: CommandId,
        result: Result<Outcome, Failure>,
    ) -> Result<(), String> {
        let (commit, _) = self.redis.commits.remove(&id).expect("it is awaited");
        commit.register.0.borrow_mut().result = Some(result.map_err(|failure| match failure {
            Failure::Unknown if self.flaw != Flaw::HidesUnknownCommits => {
                Refusal::Unknown(String::new())
            }
            _ => Refusal::Failed(String::new()),
        }));
        self.continue_commit(commit)
    }

    fn continue_commit(&mut self, mut commit: Commit) -> Result<(), String> {
        commit.register.0.borrow_mut().is_overdue = self.now >= commit.deadline;
        let polled = commit.future.as_mut().poll(&mut Context::from_waker(Waker::noop()));
        if let Poll::Ready(result) = polled {
            return self.end_commit(&commit, result);
        }
        let asked = commit.register.0.borrow_mut().asked.take();
        let (command, function) = asked.expect("it waits only for the register");
        self.commands += 1;
        let (id, (proposer, life)) = (self.commands, commit.node);
        let deadline = Duration::from_micros(commit.deadline);
        self.redis.commits.insert(id, (commit, function));
        if self.proposers[proposer].life != life {
            return self.on_redis_answer(id, Err(Failure::Failed));
        }
        self.proposers[proposer].serving.insert(id);
        let key = Key::try_from("redis/n").expect("it is short");
        self.give(
            proposer,
            life,
            Event::Submitted { id, key, submission: command.into(), deadline },
        )
    }

    fn end_commit(
        &mut self,
        commit: &Commit,
        result: Result<Committed, Failed>,
    ) -> Result<(), String> {
        let pause = self.random.random_range(0..40_000);
        self.plan(pause, Happening::RedisClientWakes(commit.client));
        let (replies, uncertain) = match result {
            Ok(Committed { replies, state }) => {
                self.redis.guesses.insert(commit.node.0, state);
                (replies, 0)
            }
            Err(Failed { requests, refusal: Refusal::Unknown(_) }) => (Vec::new(), requests),
            Err(_) => (Vec::new(), 0),
        };
        let void = &commit.increments[replies.len().max(uncertain)..];
        self.redis.possible -= void.iter().filter(|it| **it).count() as i64;
        self.statistics.redis_replies += replies.len() as u64;
        let mut least = commit.least;
        for (reply, is_increment) in replies.iter().zip(&commit.increments) {
            match [WITHDRAWN, Reply::NullArray].contains(reply) {
                true => self.redis.possible -= i64::from(*is_increment),
                false => least = self.redis.check(reply, *is_increment, least)?,
            }
        }
        Ok(())
    }
}
