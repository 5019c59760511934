//! Redis clients, whose requests go through the server's queues on the [`nodes`].
//!
//! Some share a [`counter`] or a [`lock`]. Other seeds have whole [`connections`] instead, which
//! their [`clients`] share and close.

mod clients;
mod connections;
mod counter;
mod lock;
mod model;
mod nodes;

use std::cell::RefCell;
use std::rc::Rc;

use futures::FutureExt;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tokio::task::JoinHandle;

use self::clients::Clients;
use self::connections::Connections;
use self::counter::Counter;
use self::lock::Lock;
use self::nodes::Nodes;
use super::{Happening, World};

const CLIENTS: usize = lock::CLIENTS + counter::CLIENTS;

/// The requests that a client of the lock or the counter has in flight.
struct Step {
    node: usize,
    task: JoinHandle<Result<(), String>>,
}

#[derive(Default)]
pub struct Redis {
    pub nodes: Nodes,
    steps: [Option<Step>; CLIENTS],
    counter: Rc<RefCell<Counter>>,
    lock: Rc<RefCell<Lock>>,
    connections: Connections,
    clients: Clients,
}

impl World {
    /// They run in the seeds with locks that lack the counter with a TTL.
    pub(super) fn plan_redis_clients(&mut self) {
        if !self.has_counter() {
            (0..CLIENTS).for_each(|client| self.plan(0, Happening::RedisClientWakes(client)));
        }
    }

    pub(super) fn on_redis_client(&mut self, client: usize) -> Result<(), String> {
        if let Some(mut step) = self.redis.steps[client].take() {
            self.run_redis_node(step.node)?;
            match (&mut step.task).now_or_never() {
                None => self.redis.steps[client] = Some(step),
                Some(Ok(result)) => result?,
                Some(Err(error)) => assert!(error.is_cancelled(), "only a crash ends a client"),
            }
            self.statistics.redis_replies = self.redis.counter.borrow().replies;
            let lock = self.redis.lock.borrow();
            self.statistics.redis_locks = lock.acquisitions;
            self.statistics.redis_extensions = lock.extensions;
            self.statistics.redis_releases = lock.releases;
        }
        if self.redis.steps[client].is_none() {
            if self.is_settling {
                return Ok(());
            }
            self.begin_redis_step(client)?;
        }
        let longest = *seeds::pick(&mut self.random, &[30_000, 30_000, 120_000]);
        let pause = self.random.random_range(1_000..longest);
        self.plan(pause, Happening::RedisClientWakes(client));
        Ok(())
    }

    fn begin_redis_step(&mut self, client: usize) -> Result<(), String> {
        let node = self.random.random_range(0..self.proposers.len());
        if !self.can_coordinate(node) {
            return Ok(());
        }
        let queues = self.redis_node(node).queues.clone();
        let mut random = SmallRng::from_rng(&mut self.random);
        let work = match client < lock::CLIENTS {
            true => lock::step(self.redis.lock.clone(), queues, client, random.random_bool(0.3))
                .boxed_local(),
            false => counter::step(self.redis.counter.clone(), queues, random).boxed_local(),
        };
        let task = self.redis_node(node).tasks.spawn_local(work);
        self.redis.steps[client] = Some(Step { node, task });
        self.run_redis_node(node)
    }
}
