//! The nodes' side of Redis connections: the server's [`Pipeline`] and [`Queues`] in virtual time.
//!
//! Each node looks at its connections every few milliseconds, unless it is paused.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use caspaxos::AcceptorId;
use futures::FutureExt;
use kv::{Key, Refusal};
use resp::pipeline::{Clock, Node, Output, Pause, Pipeline, Response, Start, Turn};
use resp::{Action, Batch, Committed, Effect, Failed, Queues, Reply, Request, Session, Verdict};

use super::super::{Flaw, World};
use super::Purpose;
use super::clients::Sent;
use super::register::SCRIPTS;

const TIMEOUT: Duration = Duration::from_millis(60);
/// The true time since 1970 when a run begins.
pub const EPOCH: Duration = Duration::from_secs(1_800_000_000);
/// How a planted bug hides an unknown outcome from the rules.
pub const DISGUISED: &str = "unknown";

#[derive(Clone, Default)]
struct SimClock {
    now_us: Arc<AtomicU64>,
    resumed_us: Arc<AtomicU64>,
}

impl Clock for SimClock {
    fn now(&self) -> Duration {
        Duration::from_micros(self.now_us.load(Relaxed))
    }

    fn latest_pause(&self, _: Duration) -> Option<Pause> {
        let resumed_at = Duration::from_micros(self.resumed_us.load(Relaxed));
        (!resumed_at.is_zero())
            .then_some(Pause { resumed_at, settled_at: resumed_at + TIMEOUT / 12 })
    }

    fn timeout_for(&self, _: usize) -> Duration {
        TIMEOUT
    }
}

/// A request in the queue of its key.
pub struct Waiter {
    connection: usize,
    number: u64,
    turn: Option<Arc<Turn>>,
    deadline: u64,
}

/// One life of a node.
struct SimNode {
    life: u64,
    node: Arc<Node>,
    clock: SimClock,
    queues: Queues<Waiter>,
    /// The keys whose next batch is due, or waits for its turn.
    due: BTreeSet<Key>,
    /// The time that a majority's clocks have reached, if the node knows it.
    time: Option<Duration>,
}

enum Phase {
    Serving(Box<Pipeline<Sent>>),
    Ended,
}

struct Connection {
    node: usize,
    phase: Phase,
    input: VecDeque<Sent>,
    is_closed: bool,
    /// The results that wait for earlier ones, with the step at which each came.
    results: BTreeMap<u64, (Result<Reply, Refusal>, u64)>,
}

#[derive(Default)]
pub struct Connections {
    nodes: BTreeMap<usize, SimNode>,
    all: Vec<Connection>,
}

impl Connections {
    pub fn unix_ms_of(&self, node: usize) -> u64 {
        self.nodes.get(&node).and_then(|it| it.time).map_or(0, |time| time.as_millis() as u64)
    }

    pub fn is_open(&self, connection: usize) -> bool {
        let connection = &self.all[connection];
        !connection.is_closed && matches!(connection.phase, Phase::Serving(_))
    }

    pub fn have_ended(&self) -> bool {
        self.all.iter().all(|connection| matches!(connection.phase, Phase::Ended))
    }

    /// `None` if the node is not serving yet.
    pub fn open(&mut self, node: usize) -> Option<usize> {
        let shared = self.nodes.get(&node).filter(|it| it.time.is_some())?.node.clone();
        let phase = Phase::Serving(Box::new(Pipeline::new(shared)));
        let (input, results) = Default::default();
        self.all.push(Connection { node, phase, input, is_closed: false, results });
        Some(self.all.len() - 1)
    }

    pub fn send(&mut self, connection: usize, sent: Sent) {
        self.all[connection].input.push_back(sent);
    }

    pub fn close(&mut self, connection: usize) {
        self.all[connection].is_closed = true;
    }
}

impl World {
    /// Lets the rules see the time, wherever the next event evaluates a request.
    pub(in super::super) fn set_redis_clocks(&self) {
        for (index, node) in &self.redis.connections.nodes {
            node.clock.now_us.store(self.now, Relaxed);
            let sleeps_until = self.proposers[*index].sleeps_until;
            node.clock.resumed_us.fetch_max(sleeps_until.min(self.now), Relaxed);
        }
    }

    pub(super) fn serve_connections(&mut self) -> Result<(), String> {
        for node in 0..self.proposers.len() {
            self.follow_life(node);
            if self.is_serving(node) {
                self.read_wall_clocks(node)?;
            }
        }
        for connection in 0..self.redis.connections.all.len() {
            if self.is_serving(self.redis.connections.all[connection].node) {
                self.serve_connection(connection)?;
            }
        }
        for node in 0..self.proposers.len() {
            if self.is_serving(node) {
                let due = std::mem::take(&mut self.redis_node(node).due);
                due.into_iter().try_for_each(|key| self.commit_next(node, key))?;
            }
        }
        Ok(())
    }

    fn is_serving(&self, node: usize) -> bool {
        let host = &self.proposers[node];
        let is_current = self.redis.connections.nodes[&node].life == host.life;
        is_current && self.can_coordinate(node) && self.now >= host.sleeps_until
    }

    fn redis_node(&mut self, node: usize) -> &mut SimNode {
        self.redis.connections.nodes.get_mut(&node).expect("it has a life")
    }

    /// A crash ends the node's connections.
    fn follow_life(&mut self, node: usize) {
        let life = self.proposers[node].life;
        let Connections { nodes, all } = &mut self.redis.connections;
        if nodes.get(&node).is_some_and(|it| it.life == life) {
            return;
        }
        let clock = SimClock::default();
        clock.now_us.store(self.now, Relaxed);
        let shared = Node::new(clock.clone(), self.seed.is_multiple_of(2), 4096);
        let (queues, due) = Default::default();
        nodes.insert(node, SimNode { life, node: shared, clock, queues, due, time: None });
        for (index, connection) in all.iter_mut().enumerate().filter(|(_, it)| it.node == node) {
            if !matches!(std::mem::replace(&mut connection.phase, Phase::Ended), Phase::Ended) {
                self.redis.clients.on_connection_lost(index);
            }
        }
    }

    /// The clock of the first acceptor is an hour off, in one direction or the other.
    fn read_wall_clocks(&mut self, node: usize) -> Result<(), String> {
        let (time, hour) = (EPOCH + Duration::from_micros(self.now), Duration::from_secs(3600));
        let wrong = if self.seed.is_multiple_of(3) { time - hour } else { time + hour };
        let clock_of = |id: &AcceptorId| {
            let index = self.names.iter().position(|name| name == id)?;
            let is_wrong = index == 0 || self.flaw == Flaw::TrustsOneClock;
            (!self.acceptors[index].is_down()).then_some(if is_wrong { wrong } else { time })
        };
        let (host, mut effects) = (&mut self.proposers[node], Vec::new());
        let now = host.local_time(Duration::from_micros(self.now));
        let reached = host.core().read_clocks(now, clock_of, &mut effects);
        let known = &mut self.redis_node(node).time;
        *known = reached.or(*known);
        effects.into_iter().try_for_each(|effect| self.run_effect(node, effect))
    }

    fn serve_connection(&mut self, index: usize) -> Result<(), String> {
        let phase = &mut self.redis.connections.all[index].phase;
        if let Phase::Serving(mut pipeline) = std::mem::replace(phase, Phase::Ended) {
            self.drive(index, &mut pipeline)?;
            if !pipeline.has_client_gone() || pipeline.has_started() {
                self.redis.connections.all[index].phase = Phase::Serving(pipeline);
            }
        }
        Ok(())
    }

    /// Does what the server's task does until it has to wait.
    fn drive(&mut self, index: usize, pipeline: &mut Pipeline<Sent>) -> Result<(), String> {
        if self.redis.connections.all[index].is_closed {
            pipeline.on_client_gone();
        }
        loop {
            self.send_replies(index, pipeline)?;
            let connection = &mut self.redis.connections.all[index];
            let node = connection.node;
            let Some(line) = connection.input.front().map(|sent| sent.line.clone()) else {
                if !pipeline.has_open_group() {
                    pipeline.on_waiting(|| false);
                    return Ok(());
                }
                if !pipeline.has_room() {
                    return Ok(());
                }
                self.start_group(index, pipeline);
                continue;
            };
            let request = parse(&line, self.redis.connections.unix_ms_of(node));
            if pipeline.takes(&request) {
                let mut sent = self.redis.connections.all[index].input.pop_front().expect("above");
                sent.is_read_after_close = pipeline.has_client_gone();
                pipeline.add(request, sent);
            } else if pipeline.has_room() {
                self.start_group(index, pipeline);
            } else {
                return Ok(());
            }
        }
    }

    fn start_group(&mut self, index: usize, pipeline: &mut Pipeline<Sent>) {
        let (number, mut request, turn) = match pipeline.start() {
            Some(Start::Alone(number, request)) => (number, request, None),
            Some(Start::Concurrent(number, request, turn)) => (number, request, turn),
            None => return,
        };
        if self.flaw == Flaw::DropsFirstTtl && pipeline.has_client_gone() {
            request.decide_with(|effect| match effect {
                Effect::Harmless => Verdict::Run,
                _ => Verdict::Withdraw,
            });
        }
        self.enqueue(index, number, request, turn);
    }

    fn send_replies(&mut self, index: usize, pipeline: &mut Pipeline<Sent>) -> Result<(), String> {
        let mut ended_at = self.step;
        loop {
            while let Some(output) = pipeline.next_output() {
                let Output::Replies(replies) = output else { panic!("no reply is dropped") };
                for (sent, response) in replies {
                    let Response::Result(result) = response else { panic!("it has a result") };
                    self.statistics.pipelined_replies += 1;
                    self.note(|_| format!("connection {index}: {} gives {result:?}", sent.line));
                    self.redis.clients.on_result(&sent, &result, ended_at, self.now)?;
                }
            }
            let results = &mut self.redis.connections.all[index].results;
            let Some((number, (result, step))) =
                pipeline.awaited().and_then(|number| results.remove_entry(&number))
            else {
                return Ok(());
            };
            ended_at = step;
            pipeline.on_ended(number, result.into());
        }
    }

    fn enqueue(
        &mut self,
        connection: usize,
        number: u64,
        request: Request,
        turn: Option<Arc<Turn>>,
    ) {
        let waiter =
            Waiter { connection, number, turn, deadline: self.now + TIMEOUT.as_micros() as u64 };
        let key = request.key().expect("it has a key").clone();
        let node = self.redis_node(self.redis.connections.all[connection].node);
        if node.queues.push(&key, request, waiter).expect("the queues have room") {
            node.due.insert(key);
        }
    }

    fn commit_next(&mut self, index: usize, key: Key) -> Result<(), String> {
        if !self.is_serving(index) {
            return Ok(());
        }
        let now = self.now;
        let node = self.redis_node(index);
        let Some((requests, waiters)) = node.queues.take(&key) else { return Ok(()) };
        let batch = Batch::new(requests);
        let first = &waiters[0];
        if first.deadline <= now {
            let overdue = Failed { requests: 1, refusal: Refusal::Failed(String::new()) };
            let life = node.life;
            return self.end_connection_batch((index, life), &batch, waiters, Err(overdue));
        }
        if first.turn.as_ref().is_some_and(|turn| turn.wait().now_or_never().is_none()) {
            node.queues.put_back(&key, &batch, waiters);
            node.due.insert(key);
            return Ok(());
        }
        let deadline = waiters.last().expect("it is not empty").deadline;
        self.begin_commit(Purpose::Connections(waiters), index, batch, None, deadline)
    }

    pub(super) fn end_connection_batch(
        &mut self,
        (index, life): (usize, u64),
        batch: &Batch,
        mut waiters: Vec<Waiter>,
        result: Result<Committed, Failed>,
    ) -> Result<(), String> {
        if self.proposers[index].life != life {
            return Ok(());
        }
        let results: Vec<Result<Reply, Refusal>> = match result {
            Ok(Committed { replies, .. }) => replies.into_iter().map(Ok).collect(),
            Err(Failed { requests, refusal: Refusal::Unknown(_) })
                if self.flaw == Flaw::ReleasesAfterUnknown =>
            {
                vec![Err(Refusal::Failed(DISGUISED.into())); requests]
            }
            Err(Failed { requests, refusal }) => vec![Err(refusal); requests],
        };
        let key = batch.requests()[0].key().expect("it has a key");
        let node = self.redis_node(index);
        node.queues.put_back(key, batch, waiters.split_off(results.len()));
        node.due.insert(key.clone());
        for (waiter, result) in waiters.into_iter().zip(results) {
            waiter.turn.iter().for_each(|turn| turn.end(result.as_ref().err()));
            let connection = &mut self.redis.connections.all[waiter.connection];
            connection.results.insert(waiter.number, (result, self.step));
        }
        Ok(())
    }
}

fn parse(line: &str, unix_ms: u64) -> Request {
    let mut session = Session::new(1, SCRIPTS.with(Arc::clone));
    session.set_time(unix_ms as i64);
    match session.handle(line.split(' ').map(|word| word.to_owned().into()).collect(), true) {
        Action::Run(request) => request,
        _ => panic!("{line} is a command on a key"),
    }
}
