//! Whole nodes, each with a proposer, an acceptor and a data directory, on the server's timeouts.
//!
//! The other [world](super::world) searches the protocol's interleavings. This one searches the rules
//! around the protocol: starts, self-repair and readiness.

mod api;
mod clients;
mod flooding;
mod health;
mod identities;
mod links;
mod liveness;
mod only_copy;
mod outages;
mod reach;
mod resuming;
mod tasks;
mod torn_tails;
mod volume;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::ops::AddAssign;
use std::time::Duration;

use acceptor_store::AcceptorStore;
use api::Api;
use bytes::Bytes;
use caspaxos::acceptor::bootstrap_guard::BootstrapGuard;
use caspaxos::repair::SUSPECT;
use caspaxos::repair::readiness::ReachRequest;
use caspaxos::repair::retirement::Space;
use caspaxos::{
    AcceptorId, Call, Configuration, Effect, Epoch, Event, Membership, ObserverSettings, Proposer,
    Reply, Settings, Token,
};
use identity::ClusterId;
use kv::{Key, Outcome};
use links::Link;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tasks::{Task, Tasks};
use volume::{Store, Volume};

use crate::bugs::Bug;

const SECOND: Duration = Duration::from_secs(1);
const NAMES: [&str; 5] = ["a1", "a2", "a3", "a4", "a5"];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Flaw {
    /// An empty acceptor bootstraps although a cluster calls it.
    AcceptorIgnoresCallers,
    /// A restored proposer counts on from the ballots that a quorum of the copies has.
    ProposerRepeatsCounters,
    Planted(Bug),
}

struct Process {
    api: Api,
    store: Store,
    guard: BootstrapGuard,
    proposer: Proposer,
    started: Duration,
    tasks: Tasks,
    has_hung_disk: bool,
}

impl Process {
    fn membership(&self) -> &Membership {
        self.store.inner().membership()
    }
}

#[derive(Debug)]
enum Happening {
    Call { from: usize, token: Token, call: Call },
    Event(Event),
    Due(Task),
    ReachAsked { from: usize, round: u64, request: ReachRequest },
    ReachResponded { from: usize, round: u64, response: Option<bool> },
}

struct World {
    random: SmallRng,
    flaw: Option<Flaw>,
    /// The bug stays planted as long as the world exists.
    _planted: Option<identity::planted::Planted>,
    now: Duration,
    serial: u64,
    /// Each with the node at which it happens.
    queue: BTreeMap<(Duration, u64), (usize, Box<Happening>)>,
    /// The configuration in the deployment files.
    initial: Configuration,
    /// Whether the nodes run their [`tasks`].
    has_tasks: bool,
    /// Whether each node collects garbage, and not only the first.
    collects_everywhere: bool,
    /// Values that no client changes any more. A quorum must hold each when a store is wiped.
    final_values: BTreeMap<&'static str, Bytes>,
    volumes: Vec<Volume>,
    processes: Vec<Option<Process>>,
    /// The faulty links, by caller and callee.
    links: BTreeMap<(usize, usize), Link>,
    clusters: Vec<ClusterId>,
    answers: BTreeMap<u64, Option<Outcome>>,
    /// The first invariant that a task has broken.
    violation: Option<String>,
    is_traced: bool,
}

fn name(node: usize) -> AcceptorId {
    NAMES[node].into()
}

fn node_of(id: &AcceptorId) -> usize {
    NAMES.iter().position(|name| **name == *id.0).expect("it is listed")
}

fn key(name: &str) -> Key {
    Key::try_from(name).expect("it is short")
}

impl World {
    /// Stopped nodes, of which the first `initial_size` will bootstrap a cluster.
    fn stopped(seed: u64, flaw: Option<Flaw>, nodes: usize, initial_size: usize) -> World {
        let names = Vec::from_iter((0..initial_size).map(name));
        let quorum = initial_size / 2 + 1;
        World {
            random: SmallRng::seed_from_u64(seed),
            flaw,
            _planted: if let Some(Flaw::Planted(bug)) = flaw { Some(bug.plant()) } else { None },
            now: Duration::ZERO,
            serial: 0,
            queue: BTreeMap::new(),
            initial: Configuration::uniform(Epoch::FOUNDING, &names, quorum, quorum),
            has_tasks: false,
            collects_everywhere: false,
            final_values: BTreeMap::new(),
            volumes: (0..nodes).map(|_| Volume::default()).collect(),
            processes: (0..nodes).map(|_| None).collect(),
            links: BTreeMap::new(),
            clusters: Vec::new(),
            answers: BTreeMap::new(),
            violation: None,
            is_traced: seeds::number_from_environment("SIM_SEED").is_some(),
        }
    }

    /// Three nodes that do only what clients and operators ask for.
    fn new(seed: u64, flaw: Option<Flaw>, initial_size: usize) -> World {
        World::stopped(seed, flaw, 3, initial_size).bootstrap()
    }

    /// A cluster with self-repair, expiry, garbage collection and a light load.
    fn with_tasks(seed: u64, flaw: Option<Flaw>, size: usize) -> World {
        World { has_tasks: true, ..World::stopped(seed, flaw, size, size) }.bootstrap()
    }

    fn bootstrap(mut self) -> World {
        self.nodes().for_each(|node| self.start(node));
        self.wait(3 * SECOND);
        self
    }

    fn nodes(&self) -> std::ops::Range<usize> {
        0..self.volumes.len()
    }

    fn trace(&self, line: std::fmt::Arguments<'_>) {
        if self.is_traced {
            println!("{:>10.6} {line}", self.now.as_secs_f64());
        }
    }

    /// Starts a node, unless it is running or rejects its volume.
    fn start(&mut self, node: usize) {
        if self.processes[node].is_some() {
            return;
        }
        self.trace(format_args!("* {} starts", name(node)));
        let api = Api::new();
        let shared_account = api.context().accountant.shared_account.clone();
        let Some(store) = self.volumes[node].open(name(node), self.random.random(), shared_account)
        else {
            return;
        };
        self.processes[node] = Some(Process {
            api,
            store,
            guard: BootstrapGuard::default(),
            proposer: self.new_proposer(node),
            started: self.now,
            tasks: Tasks::new(),
            has_hung_disk: false,
        });
        self.plan(node, Duration::ZERO, Happening::Event(Event::Started));
        if self.has_tasks {
            Task::ALL.into_iter().for_each(|task| self.plan_task(node, task));
        }
    }

    fn new_proposer(&mut self, node: usize) -> Proposer {
        let (cluster, configuration) = self.volumes[node].kept.clone().unzip();
        let id = format!("p{node}").parse().expect("a short name");
        let settings = Settings { nearest: Some(name(node)), ..Settings::default() };
        let configuration = configuration.unwrap_or_else(|| self.initial.clone());
        let mut proposer =
            Proposer::new(id, cluster, configuration, settings, self.random.random());
        proposer.confirm_cluster();
        if self.flaw != Some(Flaw::ProposerRepeatsCounters) {
            proposer.skip_ballots();
        }
        if self.has_tasks {
            proposer.observe(ObserverSettings::default());
        }
        proposer
    }

    /// Stops a node, whose connections close.
    fn stop(&mut self, node: usize) {
        if self.processes[node].take().is_some() {
            self.trace(format_args!("* {} stops", name(node)));
        }
        self.queue.retain(|_, (at, happening)| match &**happening {
            // The caller of a node that has stopped gets an error.
            Happening::Call { from, .. } => *from != node,
            _ => *at != node,
        });
    }

    /// Stops a node, and gives it another volume. Returns the previous one.
    fn replace(&mut self, node: usize, volume: Volume) -> Volume {
        self.stop(node);
        std::mem::replace(&mut self.volumes[node], volume)
    }

    fn copy(&self, node: usize) -> Volume {
        self.volumes[node].snapshot()
    }

    fn next_serial(&mut self) -> u64 {
        self.serial += 1;
        self.serial
    }

    fn plan(&mut self, node: usize, after: Duration, happening: Happening) {
        let serial = self.next_serial();
        self.queue.insert((self.now + after, serial), (node, Box::new(happening)));
    }

    fn wait(&mut self, duration: Duration) {
        let end = self.now + duration;
        while let Some(next) = self.queue.first_entry().filter(|next| next.key().0 <= end) {
            let ((at, _), (node, happening)) = next.remove_entry();
            self.now = at;
            self.trace(format_args!("{} {happening:?}", NAMES[node]));
            match *happening {
                Happening::Event(Event::Replied { token, from, reply })
                    if token.key.as_str() == tasks::INQUIRY =>
                {
                    self.on_inquiry_reply(node, token.round, from, reply);
                }
                Happening::Event(event) => self.give(node, event),
                Happening::Call { from, token, call } => self.on_call(from, node, token, call),
                Happening::Due(task) => self.on_due(node, task),
                Happening::ReachAsked { from, round, request } => {
                    self.on_reach_asked(node, from, round, request);
                }
                Happening::ReachResponded { from, round, response } => {
                    self.on_reach_response(node, from, round, response);
                }
            }
        }
        self.now = end;
    }

    /// Waits for a random time.
    fn wait_at_most(&mut self, longest: Duration) {
        let duration = self.random.random_range(Duration::ZERO..=longest);
        self.wait(duration);
    }

    fn serve(&mut self, node: usize, call: Call) -> Option<Reply> {
        let Process { store, guard, started, .. } = self.processes[node].as_mut()?;
        let obstacle = guard.check(self.now - *started, store.inner().membership(), &call);
        if obstacle.is_some() && self.flaw != Some(Flaw::AcceptorIgnoresCallers) {
            return Some(Reply::NotAMember);
        }
        let mut reply = store.serve(&[call]).expect("the disk works").pop();
        self.volumes[node].note(store.inner().membership());
        if let Some(Reply::Status(status)) = &mut reply
            && (self.volumes[node].is_being_scrubbed || self.volumes[node].is_corrupt)
        {
            status.known.insert(SUSPECT.into(), Default::default());
        }
        match &mut reply {
            Some(Reply::Status(status)) if self.volumes[node].is_crowded => {
                status.note_space(Space { limit_bytes: 0, tombstone_bytes: 1, free_bytes: 0 });
            }
            Some(Reply::Wiped) => self.check_wipe(),
            _ => {}
        }
        reply
    }

    fn give(&mut self, node: usize, event: Event) {
        self.drive(node, |proposer, now, effects| proposer.handle(now, event, effects));
    }

    /// Gives a node's proposer some input, and carries out the effects.
    fn drive(
        &mut self,
        node: usize,
        input: impl FnOnce(&mut Proposer, Duration, &mut Vec<Effect>),
    ) {
        let Some(Process { proposer, .. }) = &mut self.processes[node] else { return };
        let mut effects = Vec::new();
        input(proposer, self.now, &mut effects);
        let is_news = |it: &Effect| matches!(it, Effect::Identified(_) | Effect::Configured(_));
        if let Some(cluster) = proposer.cluster().filter(|_| effects.iter().any(is_news)) {
            self.volumes[node].kept = Some((cluster, proposer.configuration().clone()));
            self.clusters.extend(Some(cluster).filter(|it| !self.clusters.contains(it)));
        }
        for effect in effects {
            match effect {
                Effect::Send { to, token, call, .. } => self.call(node, node_of(&to), token, call),
                Effect::SetTimer { token, after } => {
                    self.plan(node, after, Happening::Event(Event::TimerFired { token }));
                }
                Effect::Answer { id, result } => {
                    self.on_rescanned(node, id, result.is_ok());
                    self.on_answer(node, id, result);
                }
                _ => {}
            }
        }
    }
}

/// Runs the seeds of a module whose nodes have tasks. Such a seed costs about ten of the other
/// world's, so only a tenth of `SIM_SEEDS` run.
fn run_all<S: Default + AddAssign + Display + Send>(
    module: &str,
    usual: u64,
    run: impl Fn(u64) -> seeds::Run<S> + Sync,
) -> (u64, S) {
    const COST: u64 = 10;
    let count = seeds::number_from_environment("SIM_SEEDS").map_or(usual, |it| it.div_ceil(COST));
    (count, seeds::run_count(&format!("caspaxos::nodes::{module}"), count, run))
}

fn replay(run: impl Fn(u64) -> Result<(), String>) {
    let seed = seeds::number_from_environment("SIM_SEED").expect("SIM_SEED is the seed to replay");
    assert_eq!(run(seed), Ok(()));
}
