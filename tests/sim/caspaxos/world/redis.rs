//! Redis clients, whose batches of commands and scripts go through [`resp::commit`].
//!
//! They increment and read one counter. Each increment must return another number, no reply may
//! be older than one that preceded its request, and a failed increment must not count. Some
//! increments are transactions with `WATCH`, and some requests are withdrawn between two attempts.
//!
//! Other seeds have whole [`connections`] instead, which their [`clients`] share and close.

mod clients;
mod connections;
mod model;
mod register;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use bytes::Bytes;
use caspaxos::{ChangeFunction, CommandId, Leases};
use kv::Refusal;
use rand::Rng;
use resp::{Action, Batch, Committed, Failed, Reply, Request, Session, State, Verdict, WITHDRAWN};

use self::clients::Clients;
use self::connections::{Connections, Waiter};
use self::register::{Commit, SCRIPTS};
use super::{Flaw, Happening, World};

const CLIENTS: usize = 2;
const SCRIPT: &str = "local n = (redis.call('get', KEYS[1]) or 0) + 1 \
                      redis.call('set', KEYS[1], n) return n";

/// Whose batch is being committed.
pub enum Purpose {
    Counter(CounterBatch),
    Connections(Vec<Waiter>),
}

pub struct CounterBatch {
    client: usize,
    /// Which of the requests are increments.
    increments: Vec<bool>,
    /// The highest reply before it began.
    least: i64,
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
    /// Those of the command that is being answered.
    pub latest_leases: Leases,
    pub connections: Connections,
    clients: Clients,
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
            request.decide_with(move |_| match asked.fetch_add(1, Ordering::Relaxed) >= patience {
                true => Verdict::Withdraw,
                false => Verdict::Run,
            });
        }
        let increments: Vec<bool> = requests.iter().map(|it| !it.is_read_only()).collect();
        self.redis.possible += increments.iter().filter(|it| **it).count() as i64;
        let batch = Batch::new(requests);
        let guess = self.redis.guesses.remove(&proposer);
        let deadline = self.now + self.random.random_range(10_000..100_000);
        let purpose =
            Purpose::Counter(CounterBatch { client, increments, least: self.redis.highest });
        self.begin_commit(purpose, proposer, batch, guess, deadline)
    }

    fn end_commit(
        &mut self,
        commit: Commit,
        result: Result<Committed, Failed>,
    ) -> Result<(), String> {
        match commit.purpose {
            Purpose::Counter(batch) => self.end_counter_batch(&batch, commit.node.0, result),
            Purpose::Connections(waiters) => {
                self.end_connection_batch(commit.node, &commit.batch, waiters, result)
            }
        }
    }

    fn end_counter_batch(
        &mut self,
        commit: &CounterBatch,
        proposer: usize,
        result: Result<Committed, Failed>,
    ) -> Result<(), String> {
        let pause = self.random.random_range(0..40_000);
        self.plan(pause, Happening::RedisClientWakes(commit.client));
        let (replies, uncertain) = match result {
            Ok(Committed { replies, state }) => {
                self.redis.guesses.insert(proposer, state);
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
