//! Commits Redis batches to the simulated proposers, through [`resp::commit`].

use std::cell::RefCell;
use std::future::poll_fn;
use std::rc::Rc;
use std::sync::{Arc, LazyLock};
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use bytes::Bytes;
use caspaxos::{ChangeFunction, CommandId, Event, Failure, Lease, Leases, Lifetime};
use futures::future::LocalBoxFuture;
use kv::{Command, Compare, Key, Outcome, Record, Refusal, Verdict};
use resp::{
    Batch, Budget, Committed, Evaluation, Failed, Interpreter, Register, ScriptCache, State, Swap,
    Write,
};

use super::super::{Flaw, World};
use super::Purpose;

thread_local! {
    pub static SCRIPTS: Arc<ScriptCache> = Arc::default();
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
    result: Option<Result<(Outcome, Leases), Refusal>>,
    is_overdue: bool,
}

#[derive(Clone)]
struct SimRegister {
    exchange: Rc<RefCell<Exchange>>,
    flaw: Flaw,
    /// The node's idea of the time, in milliseconds since 1970.
    unix_ms: u64,
}

impl SimRegister {
    /// Returns whether the command was done, and the states before and after.
    async fn run(
        &self,
        command: Command,
        function: Option<ChangeFunction>,
    ) -> Result<(bool, State, State), Refusal> {
        self.exchange.borrow_mut().asked = Some((command, function));
        let result = |_: &mut Context<'_>| self.exchange.borrow_mut().result.take();
        let (outcome, leases) = poll_fn(|it| result(it).map_or(Poll::Pending, Poll::Ready)).await?;
        let before = state_of(outcome.before, leases.before);
        Ok((outcome.verdict == Verdict::Done, before, state_of(outcome.after, leases.after)))
    }
}

fn state_of(record: Record, lease: Option<Lease>) -> State {
    let ttl_ms = lease.map(|lease| lease.ttl().as_millis() as u64);
    State { value: record.value, index: record.modified_index, ttl_ms }
}

fn lifetime_of(ms: u64, is_refresh: bool, now_ms: u64, flaw: Flaw) -> Lifetime {
    let deadline = resp::deadline_of(ms);
    let ttl = Duration::from_millis(deadline.map_or(ms, |at| at.saturating_sub(now_ms).max(1)));
    match deadline.filter(|_| flaw != Flaw::ForgetsDeadlines) {
        Some(unix_ms) => Lifetime::Deadline { ttl, unix_ms, is_refresh },
        None if is_refresh => Lifetime::Refresh(ttl),
        None => Lifetime::Ttl(ttl),
    }
}

impl Register for SimRegister {
    async fn read(&self) -> Result<State, Refusal> {
        Ok(self.run(Command::Get, None).await?.2)
    }

    async fn change(&self, batch: &Batch) -> Result<(State, State), Refusal> {
        let (batch, remembers) = (batch.clone(), self.changes_with_scripts());
        let SimRegister { flaw, unix_ms, .. } = *self;
        let function = ChangeFunction::new(move |current| {
            let evaluate = |state: &State| LUA.with_borrow_mut(|lua| batch.evaluate(state, lua));
            let state = state_of(current.record.clone(), current.lease());
            let write = match remembers {
                true => batch.change_at(state, 0, evaluate)?,
                false => batch.change(state.value.as_ref(), false)?,
            };
            Some(match write {
                Write::Set(value, resp::Lifetime::Permanent) => {
                    (Command::Set(value), Lifetime::Permanent)
                }
                Write::Set(value, resp::Lifetime::Keep) => (Command::Set(value), Lifetime::Keep),
                Write::Set(value, resp::Lifetime::Millis(ms)) => {
                    (Command::Set(value), lifetime_of(ms, false, unix_ms, flaw))
                }
                Write::Renew(ms) => {
                    (Command::Update(Bytes::new()), lifetime_of(ms, true, unix_ms, flaw))
                }
                Write::Delete if current.record.is_live() => (Command::Delete, Lifetime::Permanent),
                Write::Delete => (Command::Delete, Lifetime::Transient),
            })
        });
        let (_, before, after) = self.run(Command::Delete, Some(function)).await?;
        Ok((before, after))
    }

    async fn swap(&self, expected: Option<u64>, write: Write) -> Result<Swap, Refusal> {
        let compare = Compare { value: None, index: expected };
        let command = match (write, expected) {
            (Write::Set(value, _), None) => Command::Create(value),
            (Write::Set(value, _), Some(_)) => Command::CompareAndSwap(compare, value),
            (Write::Delete, _) => Command::CompareAndDelete(compare),
            (Write::Renew(_), _) => panic!("no batch with a script sets a TTL last"),
        };
        let (is_done, _, after) = self.run(command, None).await?;
        Ok(if is_done { Swap::Done(after) } else { Swap::Conflict(after) })
    }

    async fn evaluate(&self, batch: &Batch, state: &State) -> Result<Evaluation, Refusal> {
        Ok(LUA.with_borrow_mut(|lua| batch.evaluate(state, lua)).expect("the budget is final"))
    }

    fn is_overdue(&self) -> bool {
        self.exchange.borrow().is_overdue
    }

    fn changes_with_scripts(&self) -> bool {
        self.flaw != Flaw::ForgetsEvaluations
    }
}

/// A batch that is being committed.
pub struct Commit {
    pub purpose: Purpose,
    /// The proposer, and its life.
    pub node: (usize, u64),
    pub batch: Batch,
    deadline: u64,
    register: SimRegister,
    future: LocalBoxFuture<'static, Result<Committed, Failed>>,
}

impl World {
    pub(super) fn begin_commit(
        &mut self,
        purpose: Purpose,
        proposer: usize,
        batch: Batch,
        guess: Option<State>,
        deadline: u64,
    ) -> Result<(), String> {
        let unix_ms = self.redis.connections.unix_ms_of(proposer);
        let register = SimRegister { exchange: Rc::default(), flaw: self.flaw, unix_ms };
        let (its_batch, its_register) = (batch.clone(), register.clone());
        self.continue_commit(Commit {
            purpose,
            node: (proposer, self.proposers[proposer].life),
            batch,
            deadline,
            register,
            future: Box::pin(async move { resp::commit(&its_batch, guess, &its_register).await }),
        })
    }

    pub(in super::super) fn on_redis_answer(
        &mut self,
        id: CommandId,
        result: Result<Outcome, Failure>,
    ) -> Result<(), String> {
        let (commit, _) = self.redis.commits.remove(&id).expect("it is awaited");
        let result = result.map(|outcome| (outcome, self.redis.latest_leases));
        commit.register.exchange.borrow_mut().result =
            Some(result.map_err(|failure| match failure {
                Failure::Unknown if self.flaw != Flaw::HidesUnknownCommits => {
                    Refusal::Unknown(String::new())
                }
                _ => Refusal::Failed(String::new()),
            }));
        self.continue_commit(commit)
    }

    fn continue_commit(&mut self, mut commit: Commit) -> Result<(), String> {
        commit.register.exchange.borrow_mut().is_overdue = self.now >= commit.deadline;
        let polled = commit.future.as_mut().poll(&mut Context::from_waker(Waker::noop()));
        if let Poll::Ready(result) = polled {
            return self.end_commit(commit, result);
        }
        let asked = commit.register.exchange.borrow_mut().asked.take();
        let (command, function) = asked.expect("it waits only for the register");
        let key: Key = commit.batch.requests()[0].key().expect("it has a key").clone();
        self.commands += 1;
        let (id, (proposer, life)) = (self.commands, commit.node);
        let deadline = Duration::from_micros(commit.deadline);
        self.redis.commits.insert(id, (commit, function));
        if self.proposers[proposer].life != life {
            return self.on_redis_answer(id, Err(Failure::Failed));
        }
        self.proposers[proposer].serving.insert(id);
        self.give(
            proposer,
            life,
            Event::Submitted { id, key, submission: command.into(), deadline },
        )
    }
}
