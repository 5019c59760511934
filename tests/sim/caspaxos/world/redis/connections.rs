//! The sockets of Redis connections, which feed the server's [`Pipeline`] in virtual time.
//!
//! Each node looks at its connections every few milliseconds, unless it is paused.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use caspaxos::AcceptorId;
use futures::FutureExt;
use redis_commands::pipeline::{Ended, Output, Pipeline, Response, Start};
use tokio::task::JoinHandle;

use super::super::World;
use super::clients::Sent;
use super::nodes::{parse, session};
use crate::environment::EPOCH;

enum Phase {
    Serving(Box<Pipeline<Sent>>),
    Ended,
}

struct Connection {
    node: usize,
    life: u64,
    phase: Phase,
    input: VecDeque<Sent>,
    is_closed: bool,
    /// The requests that have started. Each result has the step at which it came.
    started: BTreeMap<u64, JoinHandle<(Ended, u64)>>,
    /// Those of `started` that are tried ahead of their turn.
    attempts: Vec<u64>,
    /// The step at which each request ended, until its replies are sent.
    ended_at: BTreeMap<u64, u64>,
    /// How many groups have had their replies.
    replied: u64,
}

impl Connection {
    /// Passes a request's result to the pipeline, if it has one.
    fn collect(&mut self, number: u64, pipeline: &mut Pipeline<Sent>) -> bool {
        let task = self.started.get_mut(&number);
        let Some(result) = task.and_then(FutureExt::now_or_never) else { return false };
        let (ended, step) = result.expect("its node runs");
        self.ended_at.insert(number, step);
        pipeline.on_ended(number, ended);
        true
    }
}

#[derive(Default)]
pub struct Connections {
    all: Vec<Connection>,
}

impl Connections {
    pub fn is_open(&self, connection: usize) -> bool {
        let connection = &self.all[connection];
        !connection.is_closed && matches!(connection.phase, Phase::Serving(_))
    }

    pub fn have_ended(&self) -> bool {
        self.all.iter().all(|connection| matches!(connection.phase, Phase::Ended))
    }

    pub fn send(&mut self, connection: usize, sent: Sent) {
        self.all[connection].input.push_back(sent);
    }

    pub fn close(&mut self, connection: usize) {
        self.all[connection].is_closed = true;
    }
}

impl World {
    /// `None` if the node is not serving yet.
    pub(super) fn open_connection(&mut self, node: usize) -> Option<usize> {
        let server = self.redis_node(node);
        server.mailbox.time.lock().unwrap().as_ref()?;
        let connection = Connection {
            node,
            life: server.life,
            phase: Phase::Serving(Box::new(Pipeline::new(server.pipelines.clone()))),
            input: VecDeque::new(),
            is_closed: false,
            started: BTreeMap::new(),
            attempts: Vec::new(),
            ended_at: BTreeMap::new(),
            replied: 0,
        };
        self.redis.connections.all.push(connection);
        Some(self.redis.connections.all.len() - 1)
    }

    pub(super) fn serve_connections(&mut self) -> Result<(), String> {
        for node in 0..self.proposers.len() {
            if self.is_serving(node) {
                self.read_wall_clocks(node)?;
            }
        }
        for index in 0..self.redis.connections.all.len() {
            let Connection { node, life, ref mut phase, .. } = self.redis.connections.all[index];
            if life != self.proposers[node].life {
                if let Phase::Serving(_) = std::mem::replace(phase, Phase::Ended) {
                    self.redis.clients.on_connection_lost(index);
                }
            } else if self.is_serving(node) {
                self.serve_connection(index)?;
            }
        }
        (0..self.proposers.len()).try_for_each(|node| self.run_redis_node(node))
    }

    /// The clock of the first acceptor is an hour off, in one direction or the other.
    fn read_wall_clocks(&mut self, node: usize) -> Result<(), String> {
        let (time, hour) = (EPOCH + Duration::from_micros(self.now), Duration::from_secs(3600));
        let wrong = if self.seed.is_multiple_of(3) { time - hour } else { time + hour };
        let clock_of = |id: &AcceptorId| {
            let index = self.names.iter().position(|name| name == id)?;
            (!self.acceptors[index].is_down()).then_some(if index == 0 { wrong } else { time })
        };
        let (host, mut effects) = (&mut self.proposers[node], Vec::new());
        let now = host.local_time(Duration::from_micros(self.now));
        let reached = host.core().read_clocks(now, clock_of, &mut effects);
        if reached.is_some() {
            *self.redis_node(node).mailbox.time.lock().unwrap() = reached;
        }
        effects.into_iter().try_for_each(|effect| self.run_effect(node, effect))
    }

    fn serve_connection(&mut self, index: usize) -> Result<(), String> {
        let phase = &mut self.redis.connections.all[index].phase;
        if let Phase::Serving(mut pipeline) = std::mem::replace(phase, Phase::Ended) {
            self.drive(index, &mut pipeline)?;
            if !pipeline.has_client_gone() || pipeline.has_started() || pipeline.has_unstarted() {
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
                if !pipeline.has_unstarted() {
                    pipeline.on_waiting(|| false);
                    return Ok(());
                }
                pipeline.on_input_added();
                if !self.start_group(index, pipeline) {
                    return Ok(());
                }
                continue;
            };
            let mut session = session();
            session.set_time(self.redis_node(node).queues.registers.unix_ms());
            let request = parse(&mut session, line.split(' ')).expect("it is a command on a key");
            if pipeline.takes(&request) {
                let mut sent = self.redis.connections.all[index].input.pop_front().expect("above");
                sent.is_read_after_close = pipeline.has_client_gone();
                pipeline.add(request, sent);
            } else if !pipeline.queue() && !self.start_group(index, pipeline) {
                return Ok(());
            }
        }
    }

    /// Returns whether the pipeline had room for its next group.
    fn start_group(&mut self, index: usize, pipeline: &mut Pipeline<Sent>) -> bool {
        while let Some((number, request)) = pipeline.next_attempt() {
            self.run_request(index, Start::Concurrent(number, request, None));
            self.redis.connections.all[index].attempts.push(number);
        }
        let has_room = pipeline.may_start();
        if let Some(start) = has_room.then(|| pipeline.start()).flatten() {
            if let Start::Alone(..) = start {
                let node = self.redis_node(self.redis.connections.all[index].node);
                node.queues.expect_writes(pipeline.upcoming_writes());
            }
            self.run_request(index, start);
        }
        has_room
    }

    fn run_request(&mut self, index: usize, start: Start) {
        let (Start::Alone(number, _) | Start::Concurrent(number, ..)) = start;
        let step = self.redis.nodes.step.clone();
        let node = self.redis_node(self.redis.connections.all[index].node);
        let queues = node.queues.clone();
        let task = node.tasks.spawn_local(async move {
            let ended = match start {
                Start::Alone(_, request) => queues.run(request).await.into(),
                Start::Concurrent(_, request, turn) => {
                    let delivery = queues.submit(request, turn).expect("the queues have room");
                    delivery.await.expect("it has a result").ended
                }
            };
            (ended, step.load(Relaxed))
        });
        self.redis.connections.all[index].started.insert(number, task);
    }

    fn send_replies(&mut self, index: usize, pipeline: &mut Pipeline<Sent>) -> Result<(), String> {
        let connection = &mut self.redis.connections.all[index];
        let mut attempts = std::mem::take(&mut connection.attempts);
        attempts.retain(|number| !connection.collect(*number, pipeline));
        connection.attempts = attempts;
        loop {
            while let Some(output) = pipeline.next_output() {
                let Output::Replies(replies) = output else { panic!("no reply is dropped") };
                let connection = &mut self.redis.connections.all[index];
                connection.replied += 1;
                let ended_at = connection.ended_at.remove(&connection.replied).unwrap_or(self.step);
                for (sent, response) in replies {
                    let Response::Result(result) = response else { panic!("it has a result") };
                    self.statistics.pipelined_replies += 1;
                    self.note(|_| format!("connection {index}: {} gives {result:?}", sent.line));
                    if !self.has_key_order() {
                        let has_passed =
                            self.redis.clients.check_order(&sent, &result, ended_at)?;
                        self.statistics.renewals_that_passed += u64::from(has_passed);
                    }
                    self.redis.clients.on_result(&sent, &result, ended_at, self.now)?;
                }
            }
            let Some(number) = pipeline.awaited() else { return Ok(()) };
            if !self.redis.connections.all[index].collect(number, pipeline) {
                return Ok(());
            }
        }
    }

    pub(super) fn has_key_order(&self) -> bool {
        self.seed.is_multiple_of(2)
    }
}
