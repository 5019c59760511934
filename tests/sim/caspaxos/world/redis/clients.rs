//! Applications that share Redis connections, pipeline their commands, time out and hang up.
//!
//! Each job has keys of its own, whose replies must fit the [`Model`] of one Redis. Besides:
//!
//! - A key whose `PEXPIRE` was sent ends up with a TTL, unless its commit failed.
//! - That TTL never applies to a value that another client stores after the first has gone.
//! - A lock is not released before the write that it protects has ended, nor if that write's
//!   outcome was still unknown to the client, nor after the client has gone.
//! - With the order `connection`, only a renewal takes effect before an earlier command has ended.
//! - A key lives until its deadline, although one clock is wrong, and not much longer, although all
//!   nodes restart.

use std::cell::Cell;
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

use kv::RequestError;
use rand::RngExt;
use redis_commands::{Reply, WITHDRAWN};

use super::super::{Happening, World};
use super::model::{Model, Operation};
use super::nodes::{parse, session};
use crate::environment::EPOCH;

const APPLICATIONS: usize = 2;
/// How many jobs share the connection of an application.
const JOBS: usize = 2;
/// A script that releases a lock. It has no spaces, which separate the words of a command.
const RELEASE: &str = "return(redis.call('del',KEYS[1]))";
const LONG_TTL_MS: u64 = 3_600_000;
/// How far ahead a deadline is, and how long a key may outlive it after the faults.
const DEADLINE_US: u64 = 2_000_000;
const TOLERANCE_US: u64 = 1_000_000;

/// A command on its way.
pub struct Sent {
    pub line: String,
    pub is_read_after_close: bool,
    key: String,
    operation: Operation,
    at: u64,
    /// If it releases a lock, the key that the lock protects.
    protects: Option<String>,
}

impl Sent {
    fn new(operation: Operation, name: &str, key: &str, arguments: &str) -> Sent {
        let line = format!("{name} {key} {arguments}").trim_end().to_owned();
        Sent { line, is_read_after_close: false, key: key.into(), operation, at: 0, protects: None }
    }
}

#[derive(Default)]
struct KeyState {
    model: Model,
    connection: usize,
    /// The commands that have no reply yet.
    unanswered: VecDeque<Operation>,
    must_expire: bool,
    /// Whether another client has sent a value without a TTL.
    has_rival: bool,
    /// Whether that value was stored.
    is_taken_over: Rc<Cell<bool>>,
    deadline: Option<u64>,
    /// The step at which its latest command ended.
    ended_at: u64,
    /// When its client was told of an unknown outcome.
    unknown_at: Option<u64>,
}

#[derive(Default)]
struct Application {
    connection: Option<usize>,
    jobs: [VecDeque<Sent>; JOBS],
}

#[derive(Default)]
pub struct Clients {
    applications: [Application; APPLICATIONS],
    keys: BTreeMap<String, KeyState>,
    /// For each connection, the latest step at which a command ended that has had its reply.
    ended_at: BTreeMap<usize, u64>,
    jobs: u64,
    /// Whether the keys with deadlines must be gone.
    are_deadlines_over: bool,
    is_done: bool,
}

impl Clients {
    pub fn on_connection_lost(&mut self, connection: usize) {
        for state in self.keys.values_mut().filter(|state| state.connection == connection) {
            state.unanswered.drain(..).for_each(|operation| state.model.on_unknown(operation));
            state.must_expire = false;
        }
    }

    /// Returns whether the command has passed an earlier one. Call it before `on_result`.
    pub fn check_order(
        &mut self,
        sent: &Sent,
        result: &Result<Reply, RequestError>,
        ended_at: u64,
    ) -> Result<bool, String> {
        let Some(reply) = result.as_ref().ok().filter(|it| **it != WITHDRAWN) else {
            return Ok(false);
        };
        let state = &self.keys[&sent.key];
        let latest = self.ended_at.entry(state.connection).or_default();
        if ended_at >= *latest {
            *latest = ended_at;
            return Ok(false);
        }
        let is_renewal = sent.operation == Operation::Expire
            && *reply == Reply::Integer(1)
            && state.model.may_have_ttl();
        if is_renewal {
            Ok(true)
        } else {
            Err(format!("{} has passed an earlier command", sent.line))
        }
    }

    /// `ended_at` is the step at which the node learned the result.
    pub fn on_result(
        &mut self,
        sent: &Sent,
        result: &Result<Reply, RequestError>,
        ended_at: u64,
        now: u64,
    ) -> Result<(), String> {
        let key = &sent.key;
        if *result == Ok(Reply::Integer(1))
            && let Some(data) = &sent.protects
        {
            self.check_release(sent, &self.keys[data], ended_at)?;
        }
        let state = self.keys.get_mut(key).expect("it was sent");
        state.unanswered.pop_front();
        state.ended_at = ended_at;
        if sent.operation == Operation::Expire && state.model.is_settled() {
            state.must_expire = result.is_ok() && !state.has_rival;
        }
        let reply = match result {
            Ok(reply) if *reply != WITHDRAWN => reply,
            Ok(_) => return Ok(()),
            Err(RequestError::Failed(_)) => return Ok(()),
            Err(_) => {
                state.model.on_unknown(sent.operation);
                state.must_expire &= sent.operation != Operation::Delete;
                state.unknown_at = Some(now);
                return Ok(());
            }
        };
        match (sent.operation, reply) {
            (Operation::Delete, _) => state.must_expire = false,
            (Operation::Persist, Reply::Integer(0)) if state.must_expire => {
                return Err(format!("{key} is left without its TTL"));
            }
            // As the manual says, equal bytes may be taken for those of an unknown write.
            (Operation::Persist, Reply::Integer(1))
                if state.is_taken_over.get() && state.unknown_at.is_none() =>
            {
                return Err(format!("another client's value of {key} has got a late TTL"));
            }
            (Operation::Get, Reply::Bulk(_))
                if state.deadline.is_some() && self.are_deadlines_over =>
            {
                return Err(format!("{key} outlives its deadline"));
            }
            _ => {}
        }
        if state.deadline.is_some_and(|deadline| now >= deadline) {
            state.model.on_unknown(Operation::Delete);
        }
        match state.model.on_reply(sent.operation, reply) {
            true => Ok(()),
            false if state.deadline.is_some() => Err(format!("{key} ends before its deadline")),
            false => Err(format!("no Redis replies {reply:?} to {}", sent.line)),
        }
    }

    fn check_release(&self, sent: &Sent, data: &KeyState, ended_at: u64) -> Result<(), String> {
        let lock = &sent.key;
        if data.unknown_at.is_some_and(|told_at| sent.at <= told_at) {
            Err(format!("{lock} is released although the write before it is unknown"))
        } else if ended_at < data.ended_at && data.model.is_settled() {
            Err(format!("{lock} is released before the write that it protects"))
        } else if sent.is_read_after_close {
            Err(format!("{lock} is released after its client has gone"))
        } else {
            Ok(())
        }
    }
}

impl World {
    pub(in super::super) fn on_connections_tick(&mut self) -> Result<(), String> {
        if self.redis.clients.is_done {
            return Ok(());
        }
        let longest = if self.is_settling { 20_000 } else { 6_000 };
        let pause = self.random.random_range(1_000..longest);
        self.plan(pause, Happening::ConnectionsTick);
        for application in 0..APPLICATIONS {
            self.run_application(application);
        }
        self.serve_connections()
    }

    fn run_application(&mut self, index: usize) {
        let node = self.random.random_range(0..self.proposers.len());
        let connections = &mut self.redis.connections;
        let application = &self.redis.clients.applications[index];
        let Some(connection) = application.connection.filter(|it| connections.is_open(*it)) else {
            let connection = (!self.is_settling).then(|| self.open_connection(node)).flatten();
            self.redis.clients.applications[index] =
                Application { connection, ..Application::default() };
            return;
        };
        if self.is_settling {
            return connections.close(connection);
        }
        // It sends without regard to replies, as after a timeout or in a pipeline.
        for _ in 0..*seeds::pick(&mut self.random, &[0, 0, 0, 0, 0, 1, 1, 3]) {
            let job = self.random.random_range(0..JOBS);
            if self.redis.clients.applications[index].jobs[job].is_empty() {
                self.redis.clients.applications[index].jobs[job] = self.draw_job();
            }
            let sent = self.redis.clients.applications[index].jobs[job].pop_front();
            self.send_to_redis(connection, sent.expect("a job has commands"));
        }
        if self.random.random_ratio(1, 25) {
            self.note(|_| format!("connection {connection} is closed"));
            self.redis.connections.close(connection);
            if self.random.random() {
                self.take_over_keys(connection, node);
            }
        }
    }

    /// Another client overwrites, with equal bytes, the keys whose TTLs a closed connection awaits.
    fn take_over_keys(&mut self, connection: usize, node: usize) {
        let awaits_ttl = |state: &KeyState| {
            state.connection == connection
                && state.unanswered.back() == Some(&Operation::Expire)
                && !state.unanswered.contains(&Operation::Increment)
                && !state.unanswered.contains(&Operation::Set { expires: true })
        };
        let queues = self.redis_node(node).queues.clone();
        let mut writes = Vec::new();
        for (key, state) in self.redis.clients.keys.iter_mut().filter(|it| awaits_ttl(it.1)) {
            state.has_rival = true;
            state.model.on_unknown(Operation::Set { expires: false });
            let request = parse(&mut session(), ["SET", key, "1"]).expect("it has a key");
            let queues = queues.clone();
            let is_taken_over = state.is_taken_over.clone();
            writes.push(async move { is_taken_over.set(queues.run(request).await.is_ok()) });
        }
        self.redis_node(node).tasks.spawn_local(futures::future::join_all(writes));
    }

    fn send_to_redis(&mut self, connection: usize, sent: Sent) {
        self.note(|_| format!("connection {connection} sends {}", sent.line));
        let state = self.redis.clients.keys.entry(sent.key.clone()).or_default();
        state.connection = connection;
        state.unanswered.push_back(sent.operation);
        self.redis.connections.send(connection, Sent { at: self.now, ..sent });
    }

    fn draw_job(&mut self) -> VecDeque<Sent> {
        self.redis.clients.jobs += 1;
        let key = format!("k{}", self.redis.clients.jobs);
        let get = || Sent::new(Operation::Get, "GET", &key, "");
        let expire = Sent::new(Operation::Expire, "PEXPIRE", &key, &LONG_TTL_MS.to_string());
        let delete = Sent::new(Operation::Delete, "DEL", &key, "");
        let set_with =
            |option: String| Sent::new(Operation::Set { expires: true }, "SET", &key, &option);
        match self.random.random_range(0..6) {
            0 | 1 => [Sent::new(Operation::Create, "SETNX", &key, "1"), expire].into(),
            2 => [Sent::new(Operation::Increment, "INCR", &key, ""), expire, delete].into(),
            3 => {
                let deadline = (self.now + DEADLINE_US) / 1000 * 1000;
                self.redis.clients.keys.entry(key.clone()).or_default().deadline = Some(deadline);
                let unix_ms = EPOCH.as_millis() as u64 + deadline / 1000;
                [set_with(format!("1 PXAT {unix_ms}")), get(), get()].into()
            }
            kind => {
                let data = format!("{key}-data");
                let write = Sent::new(Operation::Set { expires: false }, "SET", &data, "1");
                let script = Sent::new(Operation::Delete, &format!("EVAL {RELEASE} 1"), &key, "");
                let release =
                    Sent { protects: Some(data), ..if kind == 4 { delete } else { script } };
                let mut job = VecDeque::from([set_with(format!("1 PX {LONG_TTL_MS}")), write]);
                if self.random.random_ratio(1, 3) {
                    let other =
                        Sent::new(Operation::Increment, "INCR", &format!("{key}-count"), "");
                    job.extend([expire, other]);
                }
                job.extend([release, get()]);
                job
            }
        }
    }

    /// Restarts all nodes shortly before the last deadline, and then looks at every key.
    pub(in super::super) fn settle_connections(&mut self) -> Result<(), String> {
        self.await_connections()?;
        let deadlines = self.redis.clients.keys.values().filter_map(|state| state.deadline);
        if let Some(last) = deadlines.max() {
            self.run_for(last.saturating_sub(self.now + 100_000))?;
            (0..self.proposers.len()).try_for_each(|node| self.crash_proposer(node, 1_000))?;
            self.run_for(TOLERANCE_US)?;
        }
        self.redis.clients.are_deadlines_over = true;
        if let Some(connection) = self.open_connection(0) {
            for key in Vec::from_iter(self.redis.clients.keys.keys().cloned()) {
                self.send_to_redis(connection, Sent::new(Operation::Get, "GET", &key, ""));
                self.send_to_redis(connection, Sent::new(Operation::Persist, "PERSIST", &key, ""));
            }
            self.redis.connections.close(connection);
            self.await_connections()?;
        }
        self.redis.clients.is_done = true;
        Ok(())
    }

    fn await_connections(&mut self) -> Result<(), String> {
        let limit = self.now + 30_000_000;
        while !self.redis.connections.have_ended() {
            if self.now > limit {
                return Err("a Redis connection never ends".into());
            }
            self.advance()?;
        }
        Ok(())
    }
}
