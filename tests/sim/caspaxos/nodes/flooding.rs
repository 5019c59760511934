//! A flood fills the memory of unequal acceptors, and its keys are then deleted by name.
//!
//! Meanwhile the limits change, nodes restart, slow clients read a large value, and a modest client
//! writes and refreshes a lock. No node may pass its limit at any time.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use caspaxos::{Event, Lifetime, TombstoneFloor};
use kv::{Command, Key, Outcome};
use rand::RngExt;
use rand::seq::SliceRandom;
use service::memory::Reservation;
use service::node::context::Context;
use storage::{Disk, Space};

use super::{SECOND, World, key};
use crate::bugs::Bug;
use crate::environment::Simulated;
use crate::hosts::{Client, Host, Unsent, report_to};

const LEAST_BYTES: u64 = 512 << 10;
/// The time from one survey to the next, in which the flooder sends one batch.
const STEP: Duration = Duration::from_millis(20);
const MARK_STEPS: u64 = 50;
const BATCH_KEYS: usize = 20;
/// A response to a slow client is this large, and stays for so many steps.
const RESPONSE_BYTES: usize = 20_000;
const READING_STEPS: u64 = 50;
/// For how many steps a client may have to repeat a request.
const PATIENCE_STEPS: u64 = 500;
const TTL: Duration = Duration::from_secs(600);

seeds::statistics! {
    flooded_keys,
    held_back_deletes,
    large_responses,
    restarts,
}

struct Node {
    host: Rc<Host>,
    environment: Arc<Simulated>,
    context: Arc<Context>,
    /// Each with the step at which it has been sent.
    responses: Vec<(u64, Reservation, Unsent)>,
}

struct Flood {
    world: World,
    nodes: Vec<Node>,
    steps: u64,
    has_slow_readers: bool,
    /// The steps at which the modest client has last written, and last refreshed its lock.
    served_at: [u64; 2],
    /// The highest index that the flooder has seen.
    index: u64,
    seen: Statistics,
}

fn job(number: usize) -> String {
    format!("jobs/{number:06}")
}

impl Flood {
    fn new(seed: u64) -> Flood {
        let mut world = World::stopped(seed, None, 3, 3);
        world.volumes.iter_mut().for_each(|volume| volume.has_large_segments = true);
        let nodes = Vec::from_iter(world.nodes().map(|at| {
            let host = Host::draw(&mut world.random, LEAST_BYTES);
            Flood::start(&mut world, at, host)
        }));
        world.wait(3 * SECOND);
        Flood {
            has_slow_readers: world.random.random(),
            world,
            nodes,
            steps: 0,
            served_at: [0; 2],
            index: 0,
            seen: Statistics::default(),
        }
    }

    fn start(world: &mut World, at: usize, host: Rc<Host>) -> Node {
        world.start(at);
        let api = &world.process(at).api;
        let environment = api.environment.clone();
        let context = api.context().clone();
        Node { host, environment, context, responses: Vec::new() }
    }

    fn any_node(&mut self) -> usize {
        self.world.random.random_range(self.world.nodes())
    }

    fn outcome(&mut self, id: u64) -> Option<Outcome> {
        self.world.answers.remove(&id).flatten()
    }

    /// Lets the other clients and the faults act, and then surveys all nodes.
    fn step(&mut self) -> Result<(), String> {
        self.steps += 1;
        let at = self.any_node();
        let write = self.world.submit_as(Client::Modest, at, "modest", Command::Update("v".into()));
        let refresh =
            self.world.submit(at, "lock", Command::Update("".into()), Lifetime::Refresh(TTL));
        if self.has_slow_readers {
            (0..4).for_each(|_| self.respond_slowly(at));
        }
        if self.steps.is_multiple_of(MARK_STEPS) {
            // A mark tells a proposer that the acceptors have room again.
            self.world.nodes().for_each(|at| self.world.give(at, Event::MarkDue));
        }
        self.world.wait(STEP);
        for (at, (what, id)) in [("write", write), ("refresh", refresh)].into_iter().enumerate() {
            if self.outcome(id).is_some() {
                self.served_at[at] = self.steps;
            } else if self.steps > self.served_at[at] + PATIENCE_STEPS {
                let accounts =
                    Vec::from_iter(self.nodes.iter().map(|it| it.context.accountant.account()));
                return Err(format!("the modest client cannot {what}: {accounts:?}"));
            }
        }
        self.disturb();
        self.survey()
    }

    fn respond_slowly(&mut self, at: usize) {
        let Node { host, context, responses, .. } = &mut self.nodes[at];
        if let Some(memory) = context.memory().read_responses.try_reserve(RESPONSE_BYTES) {
            responses.push((self.steps + READING_STEPS, memory, host.hold(RESPONSE_BYTES)));
            self.seen.large_responses += 1;
        }
    }

    fn disturb(&mut self) {
        let at = self.any_node();
        let Node { host, context, .. } = &self.nodes[at];
        match self.world.random.random_range(0..200) {
            0 => {
                self.world.stop(at);
                self.nodes[at] = Flood::start(&mut self.world, at, host.clone());
                self.seen.restarts += 1;
            }
            // The latest survey lacks the responses that the node has admitted in this step.
            1..5 => host.change_limit(&mut self.world.random, &context.measure_memory()),
            _ => {}
        }
    }

    fn survey(&mut self) -> Result<(), String> {
        let contexts = Vec::from_iter(self.nodes.iter().map(|node| Some(node.context.clone())));
        for (at, node) in self.nodes.iter_mut().enumerate() {
            node.responses.retain(|(sent_at, ..)| *sent_at > self.steps);
            node.context.count_registers(Some(self.world.process(at).store.inner().disk()), 1);
            let measured = node.host.measure(&node.environment, &node.context);
            measured.map_err(|why| format!("node {at}: {why}"))?;
        }
        self.nodes.iter().for_each(|node| report_to(&node.context, &contexts));
        Ok(())
    }

    /// Sends a command for each key. Returns those on which it is not done.
    fn batch(&mut self, names: Vec<String>, command: &Command) -> Result<Vec<String>, String> {
        let at = self.any_node();
        let ids = Vec::from_iter(
            names
                .iter()
                .map(|name| self.world.submit_as(Client::Flooder, at, name, command.clone())),
        );
        self.step()?;
        let mut left = Vec::new();
        for (name, id) in names.into_iter().zip(ids) {
            match self.outcome(id) {
                Some(outcome) => self.index = self.index.max(outcome.after.modified_index),
                None => left.push(name),
            }
        }
        Ok(left)
    }

    /// Adds keys until that is rejected for a while. Returns the names that may exist.
    fn fill(&mut self) -> Result<Vec<String>, String> {
        let (mut count, mut rejections) = (0, 0);
        while rejections < 100 {
            let names = (count..count + BATCH_KEYS).map(job).collect();
            match self.batch(names, &Command::Set("v".into()))?.len() {
                BATCH_KEYS => rejections += 1,
                _ => (count, rejections) = (count + BATCH_KEYS, 0),
            }
        }
        self.seen.flooded_keys += count as u64;
        Ok((0..count + BATCH_KEYS).map(job).collect())
    }

    fn disks(&self) -> impl Iterator<Item = &Disk> {
        self.world.processes.iter().flatten().map(|process| process.store.inner().disk())
    }

    /// The deleted keys of the acceptor that has the most, which are those that a server sweeps.
    fn tombstones(&self) -> Vec<Key> {
        let disk = self.disks().max_by_key(|disk| disk.key_count(Space::Dead)).expect("nodes run");
        let names = disk.view().keys(Space::Dead, b"", &[0xff], usize::MAX);
        names.iter().map(|name| key(str::from_utf8(name).expect("names are text"))).collect()
    }

    /// Collects the deleted keys, with no retention.
    fn collect(&mut self) -> Result<(), String> {
        let index = self.index + 100;
        self.world.drive(0, |proposer, now, effects| {
            let floor = TombstoneFloor { counter: proposer.last_ballot().counter, index };
            proposer.raise_watermark(now, 0, floor, Duration::ZERO, SECOND, effects);
        });
        (0..3).try_for_each(|_| self.step())?;
        let keys = self.tombstones();
        self.world.drive(0, |proposer, now, effects| proposer.sweep(now, 0, keys, SECOND, effects));
        (0..3).try_for_each(|_| self.step())
    }

    fn empty(&mut self, mut names: Vec<String>) -> Result<(), String> {
        names.shuffle(&mut self.world.random);
        for batch in names.chunks(BATCH_KEYS) {
            let (mut left, deadline) = (batch.to_vec(), self.steps + PATIENCE_STEPS);
            while {
                left = self.batch(left, &Command::Delete)?;
                !left.is_empty()
            } {
                if self.steps > deadline {
                    return Err("deletes do not succeed".into());
                }
                self.seen.held_back_deletes += 1;
                self.collect()?;
            }
        }
        Ok(())
    }

    fn run(&mut self) -> Result<(), String> {
        self.survey()?;
        self.world.request(0, "lock", Command::Set("".into()), Lifetime::Ttl(TTL));
        self.world.request(0, "modest", Command::Set("".into()), Lifetime::Permanent);
        let names = self.fill()?;
        for at in self.world.nodes() {
            let facts = self.nodes[at].context.health_facts(None);
            self.world.check_health(at, &facts)?;
        }
        self.empty(names)?;
        let deadline = self.steps + PATIENCE_STEPS;
        while !self.batch(vec!["again".into()], &Command::Set("v".into()))?.is_empty() {
            if self.steps > deadline {
                return Err("writes do not resume".into());
            }
            self.collect()?;
        }
        Ok(())
    }
}

fn run(seed: u64, bug: Option<Bug>) -> seeds::Run<Statistics> {
    let _planted = bug.map(Bug::plant);
    let mut flood = Flood::new(seed);
    let result = flood.run();
    (flood.seen, result)
}

#[test]
fn no_flood_passes_a_limit_and_each_has_a_way_out() {
    let (count, seen) = super::run_all("flooding", 6, |seed| run(seed, None));
    assert!(seen.flooded_keys > 1_000 * count && seen.held_back_deletes > 0, "{seen}");
}

#[test]
#[ignore = "it replays the seed in SIM_SEED"]
fn replay() {
    super::replay(|seed| run(seed, None).1);
}

fn is_found(bug: Bug) {
    let seed = seeds::assert_shows(bug, 40, &["passed its limit"], |seed| run(seed, Some(bug)));
    assert_eq!(run(seed, None).1, Ok(()), "seed {seed} fails without the bug");
}

#[test]
fn finds_deletes_that_count_as_free() {
    is_found(Bug::DeletesAreFree);
}

#[test]
fn finds_responses_that_reserve_nothing() {
    is_found(Bug::SkipsPool);
}
