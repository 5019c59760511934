//! **A healthy majority serves, whatever the rest does.**
//!
//! Each seed begins with random faults on all nodes. It then heals one quorum and the links within it,
//! and makes the faults of the other nodes permanent. Those nodes still have clients and self-repair,
//! and an operator keeps changing the configuration.
//!
//! At last those nodes stop, and the quorum gets one short fault after another. After each one, all
//! its nodes must serve within [`RETURN_BOUND`].

use std::time::Duration;

use caspaxos::repair::readiness::OBJECTION_TIME;
use caspaxos::{Lifetime, MembershipRequest, RegisterRequest, Reply, Request};
use identity::Raise;
use kv::{Command, Compare, Outcome, Verdict};
use rand::RngExt;
use rand::seq::SliceRandom;
use seeds::{Slowest, pick};

use super::super::operator::next_step;
use super::clients::{COUNTER, KEYS};
use super::links::Link;
use super::{Flaw, SECOND, Volume, World, key, name};
use crate::bugs::Bug;

const SEEDS: u64 = 100;
/// How long a client may have to repeat a request.
const SERVICE_BOUND: Duration = Duration::from_secs(4);
/// CASPaxos has no elections, so this is the bound of Raft's simulator at etcd's default: four
/// election timeouts of a second.
const RETURN_BOUND: Duration = Duration::from_secs(4);
const INTERRUPTIONS: usize = 6;
const READINESS_BOUND: Duration = OBJECTION_TIME.saturating_add(Duration::from_secs(15));
const TTL: Duration = Duration::from_secs(5);
/// How much longer than its TTL an abandoned key may live.
const EXPIRY_BOUND: Duration = Duration::from_secs(3);
const RENEWED: &str = KEYS[1];
const ABANDONED: &str = KEYS[2];

seeds::statistics! {
    faulty_links, hung_disks, flapping_nodes, lost_stores, steps, expired_objections;
    /// From the end of an interruption until the whole quorum served.
    slowest_return
}

struct Scenario {
    world: World,
    quorum: Vec<usize>,
    rest: Vec<usize>,
    /// An early snapshot of each volume.
    snapshots: Vec<Volume>,
    flapping: Vec<usize>,
    /// How many acceptors the operator wants.
    wanted_size: usize,
    seen: Statistics,
}

impl Scenario {
    fn new(seed: u64, flaw: Option<Flaw>) -> Scenario {
        let size = if seed.is_multiple_of(3) { 5 } else { 3 };
        let mut world = World::with_tasks(seed, flaw, size);
        let mut quorum = Vec::from_iter(world.nodes());
        quorum.shuffle(&mut world.random);
        let rest = quorum.split_off(size / 2 + 1);
        let snapshots = world.nodes().map(|node| world.copy(node)).collect();
        world.outdate_copies();
        let seen = Statistics::default();
        Scenario { world, quorum, rest, snapshots, flapping: Vec::new(), wanted_size: size, seen }
    }

    fn run(&mut self) -> Result<(), String> {
        for _ in 0..self.world.random.random_range(0..12) {
            let node = self.world.random.random_range(self.world.nodes());
            match self.world.random.random_ratio(1, 3) {
                true => self.heal(node, &Vec::from_iter(self.world.nodes())),
                false => self.injure(node),
            }
            self.go_on();
        }
        for node in self.quorum.clone() {
            self.heal(node, &self.quorum.clone());
        }
        for node in self.rest.clone() {
            self.injure(node);
        }
        self.world.trace(format_args!("* the quorum {:?} is healthy", self.quorum));
        self.check()?;
        let restarted = self.world.random.random_range(1..=self.quorum.len());
        self.quorum[..restarted].iter().for_each(|node| self.world.stop(*node));
        for node in self.quorum.clone() {
            self.world.wait_at_most(SECOND);
            self.world.start(node);
        }
        self.check().map_err(|why| format!("after a restart, {why}"))?;
        self.rest.iter().for_each(|node| self.world.stop(*node));
        (0..INTERRUPTIONS).try_for_each(|_| self.interrupt())?;
        self.world.violation.take().map_or(Ok(()), Err)
    }

    /// Gives a node of the quorum a short fault, and times the return of the service.
    fn interrupt(&mut self) -> Result<(), String> {
        let (node, quorum) = (*pick(&mut self.world.random, &self.quorum), self.quorum.clone());
        self.injure(node);
        for node in &quorum {
            self.world.submit(*node, COUNTER, Command::Add(1), Lifetime::Permanent);
            self.world.wait_at_most(SECOND);
        }
        quorum.iter().for_each(|node| self.heal(*node, &quorum));
        let ended = self.world.now;
        self.check_service().map_err(|why| format!("after an interruption, {why}"))?;
        let took = self.world.now - ended;
        self.seen.slowest_return += Slowest { milliseconds: took.as_millis() as u64, seed: 0 };
        match took <= RETURN_BOUND {
            true => Ok(()),
            false => Err(format!("the quorum serves only {took:?} after an interruption")),
        }
    }

    /// Ends the faults of a node, and of its calls to these peers.
    fn heal(&mut self, node: usize, peers: &[usize]) {
        self.flapping.retain(|it| *it != node);
        self.world.links.retain(|(from, to), _| *from != node || !peers.contains(to));
        self.world.start(node);
        self.world.processes[node].iter_mut().for_each(|it| it.has_hung_disk = false);
    }

    fn injure(&mut self, node: usize) {
        let world = &mut self.world;
        let kind = world.random.random_range(0..10);
        world.trace(format_args!("* {} gets fault {kind}", name(node)));
        match kind {
            0 => world.stop(node),
            1 => {
                world.processes[node].iter_mut().for_each(|it| it.has_hung_disk = true);
                self.seen.hung_disks += 1;
            }
            2 => {
                self.flapping.push(node);
                self.seen.flapping_nodes += 1;
            }
            // A node that has lost its data does not belong to a healthy quorum.
            3 | 4 if self.rest.contains(&node) => {
                match world.random.random_range(0..3) {
                    0 => world.volumes[node].is_corrupt = true,
                    1 => drop(world.replace(node, Volume::default())),
                    _ => drop(world.replace(node, self.snapshots[node].snapshot())),
                }
                world.start(node);
                self.seen.lost_stores += 1;
            }
            _ => self.injure_links(node),
        }
    }

    fn injure_links(&mut self, node: usize) {
        let world = &mut self.world;
        let link = Link::draw(&mut world.random);
        let shares = *pick(&mut world.random, &[[1.0, 0.0], [0.0, 1.0], [1.0, 1.0], [0.5, 0.5]]);
        for peer in world.nodes().filter(|peer| *peer != node) {
            for (ends, share) in [(node, peer), (peer, node)].into_iter().zip(shares) {
                if world.random.random_bool(share) {
                    world.trace(format_args!("* link {ends:?} is {link:?}"));
                    world.links.insert(ends, link);
                    self.seen.faulty_links += 1;
                }
            }
        }
    }

    /// Lets up to a second pass, in which nodes flap and the operator may act.
    fn go_on(&mut self) {
        for node in &self.flapping {
            match self.world.random.random_ratio(1, 3) {
                true => self.world.stop(*node),
                false => self.world.start(*node),
            }
        }
        if self.world.random.random_ratio(1, 6) {
            self.operate();
        }
        self.world.wait_at_most(SECOND);
    }

    /// Through any node, raises the index floor, or adds or removes an acceptor outside the quorum.
    fn operate(&mut self) {
        let world = &mut self.world;
        let node = world.random.random_range(world.nodes());
        let Some(process) = &world.processes[node] else { return };
        let now = process.proposer.configuration().clone();
        let all = Vec::from_iter(world.nodes().map(name));
        if world.random.random_ratio(1, 4) {
            self.wanted_size = world.random.random_range(self.quorum.len()..=all.len());
        }
        let change = next_step(&now, self.wanted_size, &all, &mut world.random);
        let change = change.filter(|step| {
            self.quorum.iter().all(|node| step.prepare.acceptors.contains(&name(*node)))
        });
        let raise = || now.step_to_raise(Raise::IndexFloor(now.index_floor() + 1_000));
        let Some(step) = change.or_else(raise) else { return };
        world.trace(format_args!("* the operator asks {} for {step:?}", name(node)));
        for id in &step.accept.acceptors {
            // Only a newcomer is sent this.
            world.inquire(node, 0, id, Request::Membership(MembershipRequest::Wipe));
        }
        world.make_step(node, step);
        self.seen.steps += 1;
    }

    fn request(
        &mut self,
        node: usize,
        key: &str,
        command: Command,
        lifetime: Lifetime,
    ) -> Result<Outcome, String> {
        let attempt = |world: &mut World| world.request(node, key, command.clone(), lifetime);
        let outcome = self.world.within(SERVICE_BOUND, attempt);
        outcome.ok_or_else(|| format!("{} does not serve {command:?} of {key}", name(node)))
    }

    fn check(&mut self) -> Result<(), String> {
        let began = self.world.now;
        self.check_service()?;
        self.check_leases()?;
        for node in self.quorum.clone() {
            while let Err(why) = self.world.readiness(node) {
                if self.world.now > began + READINESS_BOUND {
                    return Err(format!("{} is not ready: {why}", name(node)));
                }
                self.go_on();
            }
        }
        self.seen.expired_objections += u64::from(self.world.now > began + OBJECTION_TIME);
        self.check_service()?;
        self.world.nodes().try_for_each(|node| self.world.check_health(node, &Default::default()))
    }

    /// Each member reads what the previous one has committed, on a key that all nodes compete for.
    fn check_service(&mut self) -> Result<(), String> {
        let mut committed = 0;
        for node in self.quorum.clone() {
            let read = self.request(node, COUNTER, Command::Get, Lifetime::Permanent)?;
            if read.after.modified_index < committed {
                return Err(format!("{} reads a stale value", name(node)));
            }
            let written = self.request(node, COUNTER, Command::Add(1), Lifetime::Permanent)?;
            committed = written.after.modified_index;
        }
        Ok(())
    }

    fn check_leases(&mut self) -> Result<(), String> {
        for key in [ABANDONED, RENEWED] {
            let node = *pick(&mut self.world.random, &self.quorum);
            self.request(node, key, Command::Set("held".into()), Lifetime::Ttl(TTL))?;
        }
        let end = self.world.now + TTL + EXPIRY_BOUND;
        while self.world.now < end {
            let rival = *pick(&mut self.world.random, &self.rest);
            self.world.submit(rival, RENEWED, Command::Create("rival".into()), Lifetime::Ttl(TTL));
            self.go_on();
            let node = *pick(&mut self.world.random, &self.quorum);
            let is_held = Compare { value: Some("held".into()), index: None };
            let renewal = Command::CompareAndSwap(is_held, Default::default());
            if self.request(node, RENEWED, renewal, Lifetime::Refresh(TTL))?.verdict
                != Verdict::Done
            {
                return Err("a lease has ended although it was renewed".into());
            }
        }
        match self.quorum.clone().into_iter().any(|node| self.has_deleted(node, ABANDONED)) {
            true => Ok(()),
            false => Err("an abandoned lease does not end".into()),
        }
    }

    /// Looks into the store, because a client's read would expire the key.
    fn has_deleted(&mut self, node: usize, name: &str) -> bool {
        let own = self.world.processes[node].as_ref().expect("it is healthy").membership();
        let call = caspaxos::Call {
            cluster: own.cluster,
            epoch: own.fence.epoch,
            age: own.fence.age,
            request: Request::Register(key(name), RegisterRequest::Read),
        };
        match self.world.serve(node, call) {
            Some(
                Reply::WasRead { record, .. }
                | Reply::Observed(caspaxos::Observed::WasRead(_, record, _)),
            ) => !record.is_live(),
            _ => false,
        }
    }
}

fn run(seed: u64, flaw: Option<Flaw>) -> seeds::Run<Statistics> {
    let mut scenario = Scenario::new(seed, flaw);
    let result = scenario.run();
    scenario.seen.slowest_return.seed = seed;
    (scenario.seen, result)
}

#[test]
fn a_healthy_majority_serves() {
    let (seeds, seen) = super::run_all("liveness", SEEDS, |seed| run(seed, None));
    let faults = [seen.faulty_links, seen.hung_disks, seen.flapping_nodes, seen.lost_stores];
    let rarest = faults.into_iter().chain([seen.steps, seen.expired_objections]).min();
    assert!(seeds < SEEDS || rarest > Some(0), "a case never occurs:\n{seen}");
}

#[test]
fn a_slow_acceptor_in_the_first_quorum_does_not_starve_a_proposer() {
    assert_eq!(run(426, None).1, Ok(()));
}

#[test]
#[ignore = "it replays the seed in SIM_SEED"]
fn replay() {
    super::replay(|seed| run(seed, None).1);
}

#[test]
fn finds_a_broken_node_with_a_veto() {
    let bug = Bug::AnyPeerVetoesReadiness;
    seeds::assert_shows(bug, SEEDS, &["is not ready"], |seed| run(seed, Some(Flaw::Planted(bug))));
}
