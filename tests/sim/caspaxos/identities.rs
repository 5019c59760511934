//! Whole nodes start with outdated flags, on a neighbour's directory, and all at once from copies.
//!
//! Each node has a proposer and an acceptor, and opens its store as a server does. Messages take
//! random times, but none is lost: the other faults are in [`world`](super::world).

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use caspaxos::bootstrap_guard::BootstrapGuard;
use caspaxos::{
    AcceptorId, Bug, Call, Configuration, Effect, Epoch, Event, Proposer, Reply, Settings, Token,
};
use identity::ClusterId;
use identity::start::Flags;
use kv::{Command, Key, Outcome};
use rand::rngs::SmallRng;
use rand::seq::SliceRandom;
use rand::{Rng, SeedableRng};
use store::{AcceptorIdentity, AcceptorStore, Disk, EmbeddedStore, SimulatedDirectory};

use super::steps::next_step;

mod resuming;

/// How many seeds run without a planted bug. Each bug must be found among the same seeds.
const SEEDS: u64 = 90;
const SECOND: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Flaw {
    /// An empty acceptor bootstraps although a cluster calls it.
    AcceptorIgnoresCallers,
    /// A restored proposer counts on from the ballots that a quorum of the copies has.
    ProposerRepeatsCounters,
    /// A store opens although another acceptor has written it.
    AcceptorTrustsDirectory,
    /// A bug in the resumption from copies.
    Proposer(Bug),
}

/// What a node has on its disk.
#[derive(Clone, Default)]
struct Volume {
    files: SimulatedDirectory,
    kept: Option<(ClusterId, Configuration)>,
}

struct Process {
    store: EmbeddedStore,
    guard: BootstrapGuard,
    proposer: Proposer,
    started: Duration,
}

enum Happening {
    Call(usize, Token, Call),
    Event(Event),
}

struct World {
    random: SmallRng,
    flaw: Option<Flaw>,
    now: Duration,
    serial: u64,
    /// Each with the node at which it happens.
    queue: BTreeMap<(Duration, u64), (usize, Happening)>,
    /// The configuration in the deployment files.
    initial: Configuration,
    volumes: [Volume; 3],
    processes: [Option<Process>; 3],
    clusters: Vec<ClusterId>,
    answers: BTreeMap<u64, Option<Outcome>>,
}

fn name(node: usize) -> AcceptorId {
    ["a1", "a2", "a3"][node].into()
}

fn node_of(id: &AcceptorId) -> usize {
    (0..3).find(|node| name(*node) == *id).expect("it is listed")
}

impl World {
    fn new(seed: u64, flaw: Option<Flaw>, initial_size: usize) -> World {
        let (names, quorum) = (Vec::from_iter((0..initial_size).map(name)), initial_size / 2 + 1);
        let (now, serial, queue, volumes, processes, clusters, answers) = Default::default();
        let initial = Configuration::uniform(Epoch::FOUNDING, &names, quorum, quorum);
        let random = SmallRng::seed_from_u64(seed);
        let mut world = World {
            random,
            flaw,
            now,
            serial,
            queue,
            initial,
            volumes,
            processes,
            clusters,
            answers,
        };
        (0..3).for_each(|node| world.start(node));
        world.wait(3 * SECOND);
        world
    }

    fn start(&mut self, node: usize) {
        let Volume { files, kept } = &self.volumes[node];
        EmbeddedStore::plant_trust_in_directories(self.flaw == Some(Flaw::AcceptorTrustsDirectory));
        let identity = AcceptorIdentity { cluster: "sim".into(), acceptor: name(node) };
        let (disk, drawn) = (Disk::simulated(files, 16 << 10), self.random.random());
        let opened = EmbeddedStore::new(disk, Path::new("simulated"), identity, drawn);
        let Ok(store) = opened else { return };
        let mode = seeds::volume::Volume::default()
            .start(Flags::default(), |_| store.membership().cluster.is_some());
        mode.expect("an intact store starts");
        let (cluster, configuration) = kept.clone().unzip();
        let id = format!("p{node}").parse().expect("a short name");
        let settings = Settings { nearest: Some(name(node)), ..Settings::default() };
        let configuration = configuration.unwrap_or_else(|| self.initial.clone());
        let mut proposer =
            Proposer::new(id, cluster, configuration, settings, self.random.random());
        proposer.confirm_cluster();
        if let Some(Flaw::Proposer(bug)) = self.flaw {
            proposer.plant(bug);
        }
        if self.flaw != Some(Flaw::ProposerRepeatsCounters) {
            proposer.skip_ballots();
        }
        let (store, guard) = (store, BootstrapGuard::default());
        self.processes[node] = Some(Process { store, guard, proposer, started: self.now });
        self.plan(node, Duration::ZERO, Happening::Event(Event::Started));
    }

    /// Stops a node, whose connections close, and gives it another volume.
    fn replace(&mut self, node: usize, volume: Volume) {
        self.processes[node] = None;
        self.queue.retain(|_, (at, happening)| {
            *at != node && !matches!(happening, Happening::Call(from, ..) if *from == node)
        });
        self.volumes[node] = volume;
    }

    fn copy(&self, node: usize) -> Volume {
        let volume = &self.volumes[node];
        Volume { files: SimulatedDirectory::new(volume.files.files(), None), ..volume.clone() }
    }

    fn plan(&mut self, node: usize, after: Duration, happening: Happening) {
        self.serial += 1;
        self.queue.insert((self.now + after, self.serial), (node, happening));
    }

    fn send(&mut self, node: usize, happening: Happening) {
        let after = Duration::from_micros(self.random.random_range(100..2_000));
        self.plan(node, after, happening);
    }

    fn wait(&mut self, duration: Duration) {
        let end = self.now + duration;
        while let Some(next) = self.queue.first_entry().filter(|next| next.key().0 <= end) {
            let ((at, _), (node, happening)) = next.remove_entry();
            self.now = at;
            match happening {
                Happening::Event(event) => self.give(node, event),
                Happening::Call(asker, token, call) => {
                    let (from, reply) = (name(node), self.serve(node, call));
                    self.send(asker, Happening::Event(Event::Replied { token, from, reply }));
                }
            }
        }
        self.now = end;
    }

    fn serve(&mut self, node: usize, call: Call) -> Option<Reply> {
        let Process { store, guard, started, .. } = self.processes[node].as_mut()?;
        let obstacle = guard.check(self.now - *started, store.membership(), &call);
        if obstacle.is_some() && self.flaw != Some(Flaw::AcceptorIgnoresCallers) {
            return Some(Reply::NotAMember);
        }
        store.serve(&[call]).expect("the disk works").pop()
    }

    fn give(&mut self, node: usize, event: Event) {
        let Some(Process { proposer, .. }) = &mut self.processes[node] else { return };
        let mut effects = Vec::new();
        proposer.handle(self.now, event, &mut effects);
        if let Some(cluster) = proposer.cluster() {
            self.volumes[node].kept = Some((cluster, proposer.configuration().clone()));
            self.clusters.extend(Some(cluster).filter(|it| !self.clusters.contains(it)));
        }
        for effect in effects {
            match effect {
                Effect::Send { to, token, call, .. } => {
                    self.send(node_of(&to), Happening::Call(node, token, call));
                }
                Effect::SetTimer { token, after } => {
                    self.plan(node, after, Happening::Event(Event::TimerFired { token }));
                }
                Effect::Answer { id, result } => drop(self.answers.insert(id, result.ok())),
                _ => {}
            }
        }
    }

    /// Runs a command on the only key. `None` if it fails, or its outcome is unknown.
    fn ask(&mut self, node: usize, command: Command) -> Option<Outcome> {
        self.serial += 1;
        let (id, deadline) = (self.serial, self.now + SECOND);
        let (key, submission) = (Key::try_from("k").expect("a key"), command.into());
        self.give(node, Event::Submitted { id, key, submission, deadline });
        while !self.answers.contains_key(&id) && self.now <= deadline {
            self.wait(SECOND / 100);
        }
        self.answers.remove(&id).flatten()
    }

    fn write(&mut self, node: usize, value: &'static str) -> bool {
        self.ask(node, Command::Set(value.into())).is_some()
    }

    /// Every read must show this value, or fail.
    fn expect(&mut self, value: Option<&'static str>) -> Result<(), String> {
        for node in [0, 1, 2, 2, 1, 0] {
            let read = self.ask(node, Command::Get).map(|outcome| outcome.after.value);
            if let Some(found) = read.filter(|found| *found != value.map(Into::into)) {
                return Err(format!("a write is lost: node {node} reads {found:?}, not {value:?}"));
            }
        }
        Ok(())
    }
}

/// The cluster has grown from one node to three, and the first comes back empty.
fn wipe_first_node(seed: u64, flaw: Option<Flaw>) -> Result<(), String> {
    let mut world = World::new(seed, flaw, 1);
    for _ in 0..8 {
        let (_, now) = world.volumes[0].kept.clone().ok_or("no cluster is bootstrapped")?;
        let Some(mut plan) = next_step(&now, 3, &[0, 1, 2].map(name), &mut world.random) else {
            break;
        };
        // There is no key to rescan yet.
        plan.step.is_rescanned = plan.needs_rescan;
        let deadline = world.now + SECOND;
        world.give(0, Event::Reconfigure { id: 0, step: plan.step, deadline });
        world.wait(SECOND);
    }
    assert!((0..3).all(|node| world.write(node, "held")), "seed {seed}: it has not grown");
    world.replace(0, Volume::default());
    world.start(0);
    for turn in 0..12 {
        world.write(1 + turn % 2, "held");
        let pause = world.random.random_range(0..600);
        world.wait(Duration::from_millis(pause));
        world.ask(0, Command::Get);
    }
    match world.clusters.len() {
        1 => world.expect(Some("held")),
        _ => Err("a second cluster is bootstrapped".into()),
    }
}

/// A node gets a copy of the directory of the one node that lacks the latest write.
fn copy_neighbour(seed: u64, flaw: Option<Flaw>) -> Result<(), String> {
    let mut world = World::new(seed, flaw, 3);
    let mut nodes = [0, 1, 2];
    nodes.shuffle(&mut world.random);
    let [intact, donor, lost] = nodes;
    assert!(world.write(intact, "old"));
    let lagging = world.copy(donor);
    world.replace(donor, lagging);
    assert!(world.write(intact, "new"));
    let (copy, own) = (world.copy(donor), world.copy(intact));
    world.replace(lost, copy);
    world.replace(intact, own);
    [lost, donor].into_iter().for_each(|node| world.start(node));
    world.wait(2 * SECOND);
    world.expect(Some("new"))?;
    if world.processes[lost].is_some() {
        return Err("a node runs on its neighbour's directory".into());
    }
    world.start(intact);
    world.wait(2 * SECOND);
    match world.ask(donor, Command::Get) {
        Some(_) => world.expect(Some("new")),
        None => Err("the intact majority does not serve".into()),
    }
}

/// All nodes come back from copies of different moments, and the latest copy may start last.
fn restore_copies(seed: u64, flaw: Option<Flaw>) -> Result<(), String> {
    let (mut world, mut nodes) = (World::new(seed, flaw, 3), [0, 1, 2]);
    let mut served = 0;
    for _ in 0..3 {
        nodes.shuffle(&mut world.random);
        let copies = nodes.map(|node| {
            for _ in 0..world.random.random_range(0..12) {
                let through = world.random.random_range(0..3);
                world.write(through, "before");
            }
            world.copy(node)
        });
        nodes.into_iter().zip(copies).for_each(|(node, copy)| world.replace(node, copy));
        let early = world.random.random_range(2..=3);
        nodes[..early].iter().for_each(|node| world.start(*node));
        world.wait(2 * SECOND);
        let (command, value) = match world.random.random() {
            true => (Command::Set("after".into()), Some("after")),
            false => (Command::Delete, None),
        };
        let is_done = world.ask(nodes[0], command).is_some();
        nodes[early..].iter().for_each(|node| world.start(*node));
        world.wait(2 * SECOND);
        if is_done {
            served += 1;
            world.expect(value)?;
        }
    }
    if served > 0 { Ok(()) } else { Err("no restored cluster serves".into()) }
}

fn run(seed: u64, flaw: Option<Flaw>) -> seeds::Run<u64> {
    (1, [wipe_first_node, copy_neighbour, restore_copies][seed as usize % 3](seed, flaw))
}

#[test]
fn one_cluster_keeps_one_history() {
    seeds::run_all("caspaxos::identities", SEEDS, |seed| run(seed, None));
}

#[test]
#[ignore = "it replays the seed in SIM_SEED"]
fn replay() {
    let seed = seeds::number_from_environment("SIM_SEED").expect("SIM_SEED is the seed to replay");
    assert_eq!(run(seed, None).1, Ok(()));
}

#[test]
fn finds_a_second_cluster_a_fork_and_a_false_identity() {
    for (flaw, sign) in [
        (Flaw::AcceptorIgnoresCallers, "a second cluster"),
        (Flaw::ProposerRepeatsCounters, "a write is lost"),
        (Flaw::AcceptorTrustsDirectory, "neighbour's directory"),
    ] {
        seeds::assert_shows(flaw, SEEDS, &[sign], |seed| run(seed, Some(flaw)));
    }
}
