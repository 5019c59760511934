//! **The others serve and collect for as long as one node is away.**
//!
//! Some values reach only a bare quorum. Then a node is dead, hung or half reachable, and clients
//! delete keys. If the outage is short, or the others can wait, nothing may change. Otherwise the
//! tombstones must go. At last the node returns and others die, and no key may have changed.

use std::time::Duration;

use acceptor_store::AcceptorStore;
use bytes::Bytes;
use caspaxos::{
    Ballot, Call, Configuration, Epoch, Lifetime, Observed, RegisterRequest, Reply, Request,
};
use kv::{Command, Record};
use rand::RngExt;
use rand::seq::SliceRandom;
use seeds::pick;

use super::clients::KEYS;
use super::links::Link;
use super::tasks::ABSENCE_TIMEOUT;
use super::{Flaw, SECOND, World, key, name};
use crate::bugs::Bug;

const SEEDS: u64 = 100;
const LIMIT: Duration = Duration::from_secs(90);

seeds::statistics! {
    retirements,
    harmless_outages,
    early_returns,
    failures_during_refills,
    second_outages,
    power_cuts,
}

#[derive(Clone, Copy, Debug)]
enum Outage {
    Dead,
    Hung,
    Partitioned,
    /// Its own calls work.
    Unreachable(Link),
}

impl World {
    /// Calls a running node's acceptor directly.
    fn inspect(&mut self, node: usize, request: Request) -> Option<Reply> {
        let process = self.processes[node].as_mut()?;
        let (own, fence) = (process.membership().cluster, &process.membership().fence);
        let call = Call { cluster: own, epoch: fence.epoch, age: fence.age, request };
        process.store.serve(&[call]).expect("the disk works").pop()
    }

    /// A key's record at an acceptor, unless that does not serve. An absent register has none.
    fn register(&mut self, node: usize, name: &str) -> Option<Option<Record>> {
        match self.inspect(node, Request::Register(key(name), RegisterRequest::Read))? {
            Reply::WasRead { accepted, record }
            | Reply::Observed(Observed::WasRead(accepted, record, _)) => {
                Some((accepted != Ballot::ZERO).then_some(record))
            }
            Reply::NotAMember => Some(None),
            _ => None,
        }
    }

    /// Whether the acceptor may have the key in its listing for a rescan.
    pub(super) fn may_list(&mut self, node: usize, name: &str) -> bool {
        self.register(node, name) != Some(None)
    }

    pub(super) fn check_wipe(&mut self) {
        for (name, value) in self.final_values.clone() {
            let size = self.volumes.len();
            let lacks = |node: &usize| {
                let held = self.register(*node, name).map(|it| it.and_then(|it| it.value));
                held.is_some_and(|held| held != Some(value.clone()))
            };
            if size - (0..size).filter(lacks).count() < self.initial.accept.size {
                self.violation
                    .get_or_insert(format!("a store is wiped before a quorum has {name}"));
            }
        }
    }

    fn newest_configuration(&self) -> Configuration {
        let known = self.processes.iter().flatten().map(|it| it.proposer.configuration());
        known.max_by_key(|it| it.epoch).expect("a node runs").clone()
    }

    fn begin_outage(&mut self, node: usize, outage: Outage) {
        self.trace(format_args!("* {} is {outage:?}", name(node)));
        let others = self.nodes().filter(|other| *other != node);
        match outage {
            Outage::Dead => self.stop(node),
            Outage::Hung => self.process(node).has_hung_disk = true,
            Outage::Partitioned => {
                let links = others.flat_map(|other| [(other, node), (node, other)]);
                self.links.extend(links.map(|ends| (ends, Link::DropsRequests)));
            }
            Outage::Unreachable(link) => self.links.extend(others.map(|it| ((it, node), link))),
        }
    }

    fn end_outages(&mut self) {
        self.trace(format_args!("* the outage ends"));
        self.links.clear();
        for node in self.nodes() {
            self.start(node);
            self.process(node).has_hung_disk = false;
        }
    }
}

struct Scenario {
    world: World,
    absent: usize,
    others: Vec<usize>,
    seen: Statistics,
}

impl Scenario {
    fn run(&mut self) -> Result<(), String> {
        self.write_to_bare_quorums()?;
        if self.world.random.random_ratio(1, 3) {
            self.harmless_outage()?;
        } else {
            self.long_outage()?;
        }
        self.world.end_outages();
        self.await_repair()?;
        self.others.shuffle(&mut self.world.random);
        for _ in 0..self.world.nodes().len() / 2 {
            self.world.stop(self.others.pop().expect("a majority is left"));
        }
        self.others.push(self.absent);
        for name in KEYS {
            let found = self.request(name, Command::Get)?;
            if found.as_ref() != self.world.final_values.get(name) {
                return Err(format!("after the outage, key {name} is {found:?}"));
            }
        }
        let has_copy = self.world.volumes[self.absent].safety_copies.first().is_some();
        (has_copy || self.seen.retirements == 0).ok_or("a store is wiped without a copy")?;
        self.world.violation.take().map_or(Ok(()), Err)
    }

    /// Runs a command on one of the others, which must serve it.
    fn request(&mut self, name: &str, command: Command) -> Result<Option<Bytes>, String> {
        let node = *pick(&mut self.world.random, &self.others);
        let outcome = self.world.request(node, name, command, Lifetime::Permanent);
        Ok(outcome.ok_or(format!("a client of node {node} sees an error"))?.after.value)
    }

    fn write_to_bare_quorums(&mut self) -> Result<(), String> {
        for name in KEYS {
            self.others.shuffle(&mut self.world.random);
            let (writer, missed) = (self.others[0], &self.others[self.others.len() / 2..]);
            self.world.links.extend(missed.iter().map(|it| ((writer, *it), Link::DropsRequests)));
            let set = Command::Set(name.into());
            self.world.request(writer, name, set, Lifetime::Permanent).ok_or("a write fails")?;
            self.world.links.clear();
            self.world.final_values.insert(name, name.into());
        }
        Ok(())
    }

    fn delete_keys(&mut self) -> Result<(), String> {
        for name in &KEYS[..2] {
            self.world.final_values.remove(name);
            self.request(name, Command::Delete)?;
        }
        Ok(())
    }

    fn draw_outage(&mut self) -> Outage {
        let outages = [
            Outage::Dead,
            Outage::Dead,
            Outage::Hung,
            Outage::Partitioned,
            Outage::Unreachable(Link::DropsRequests),
            Outage::Unreachable(Link::DropsReplies),
        ];
        *pick(&mut self.world.random, &outages)
    }

    fn crowd(&mut self) {
        self.world.volumes[self.others[0]].is_crowded = true;
    }

    /// The outage is short, or nothing is crowded, or another node collects, or two nodes are away.
    fn harmless_outage(&mut self) -> Result<(), String> {
        self.seen.harmless_outages += 1;
        let (mut outage, mut duration) = (self.draw_outage(), 2 * ABSENCE_TIMEOUT);
        let case = self.world.random.random_range(0..4);
        match case {
            0 => duration = ABSENCE_TIMEOUT / 2,
            1 if self.others.len() > 2 => {
                let second = self.others.pop().expect("there are four");
                self.world.stop(second);
                // A node whose own calls work would miss only the second, and rightly retire it.
                if matches!(outage, Outage::Unreachable(_)) {
                    outage = Outage::Dead;
                }
            }
            1 | 2 => {
                self.world.links.insert((self.others[0], self.absent), Link::DropsReplies);
            }
            _ => {}
        }
        if self.world.links.is_empty() {
            self.world.begin_outage(self.absent, outage);
        }
        if case < 3 {
            self.crowd();
        }
        self.delete_keys()?;
        self.world.wait(duration);
        self.others = self.world.nodes().filter(|node| *node != self.absent).collect();
        self.world.end_outages();
        self.world.wait(5 * SECOND);
        match self.world.newest_configuration().epoch {
            Epoch::FOUNDING => Ok(()),
            _ => Err(format!("an acceptor is retired without need in case {case}, {outage:?}")),
        }
    }

    fn long_outage(&mut self) -> Result<(), String> {
        let outage = self.draw_outage();
        self.world.begin_outage(self.absent, outage);
        self.crowd();
        self.delete_keys()?;
        if matches!(outage, Outage::Unreachable(_)) {
            // The absent node reaches all acceptors, so it may collect for the others.
            return self.await_collection();
        }
        self.await_configuration("the absent acceptor is not retired", |it| {
            it.repairing().is_some()
        })?;
        self.seen.retirements += 1;
        if self.world.random.random_ratio(1, 4) {
            self.seen.early_returns += 1;
            return Ok(());
        }
        self.await_collection()?;
        match self.world.random.random_range(0..4) {
            0 => self.fail_during_refill(),
            1 => self.cut_power(),
            _ if self.others.len() > 2 => {
                self.seen.second_outages += 1;
                self.world.stop(self.others[1]);
                self.world.wait(2 * ABSENCE_TIMEOUT);
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn fail_during_refill(&mut self) -> Result<(), String> {
        self.world.end_outages();
        let absent = name(self.absent);
        self.await_configuration("it is not readmitted", |it| {
            it.accept.acceptors.contains(&absent)
        })?;
        self.seen.failures_during_refills += 1;
        self.world.stop(self.absent);
        self.request(KEYS[0], Command::Set("again".into()))?;
        self.request(KEYS[0], Command::Delete)?;
        self.await_collection()
    }

    /// All of the others have torn stores, and must resume without the retired acceptor.
    fn cut_power(&mut self) -> Result<(), String> {
        self.seen.power_cuts += 1;
        self.others.clone().into_iter().for_each(|node| self.world.interrupt(node));
        let serves = |world: &mut World| world.ask(self.others[0], Command::Get);
        self.world.within(LIMIT, serves).map(drop).ok_or("the others do not resume".into())
    }

    /// Looks so often that the state between two steps is not missed.
    fn await_configuration(
        &mut self,
        failure: &str,
        is_reached: impl Fn(&Configuration) -> bool,
    ) -> Result<(), String> {
        let deadline = self.world.now + LIMIT;
        while !is_reached(&self.world.newest_configuration()) {
            (self.world.now < deadline).ok_or(failure)?;
            self.world.wait(Duration::from_millis(2));
        }
        Ok(())
    }

    /// Clients of the others keep reading, until those have no tombstones.
    fn await_collection(&mut self) -> Result<(), String> {
        let deadline = self.world.now + LIMIT;
        let has_tombstones = |world: &mut World, node: usize| !matches!(world.inspect(node, Request::Status), Some(Reply::Status(it)) if it.dead == 0);
        while self.others.iter().any(|node| has_tombstones(&mut self.world, *node)) {
            (self.world.now < deadline).ok_or("the tombstones stay")?;
            self.request(KEYS[2], Command::Get)?;
            self.world.wait(SECOND / 2);
        }
        Ok(())
    }

    fn await_repair(&mut self) -> Result<(), String> {
        let is_whole = |world: &mut World| {
            let (now, initial) = (world.newest_configuration(), &world.initial);
            let is_restored = (&now.prepare, &now.accept) == (&initial.prepare, &initial.accept);
            (is_restored && world.nodes().all(|node| world.readiness(node).is_ok())).then_some(())
        };
        self.world.within(LIMIT, is_whole).ok_or("redundancy does not return".into())
    }
}

fn run(seed: u64, flaw: Option<Flaw>) -> seeds::Run<Statistics> {
    let size = if seed.is_multiple_of(3) { 5 } else { 3 };
    let mut world = World { collects_everywhere: true, ..World::with_tasks(seed, flaw, size) };
    let absent = world.random.random_range(world.nodes());
    let others = world.nodes().filter(|node| *node != absent).collect();
    let mut scenario = Scenario { world, absent, others, seen: Statistics::default() };
    let result = scenario.run();
    (scenario.seen, result)
}

#[test]
fn the_others_serve_and_collect_and_no_key_changes() {
    let (seeds, seen) = super::run_all("outages", SEEDS, |seed| run(seed, None));
    let cases =
        [seen.early_returns, seen.failures_during_refills, seen.second_outages, seen.power_cuts];
    assert!(seeds < SEEDS || !cases.contains(&0), "a case is too rare:\n{seen}");
}

#[test]
#[ignore = "it replays the seed in SIM_SEED"]
fn replay() {
    super::replay(|seed| run(seed, None).1);
}

#[test]
fn finds_each_wrong_retirement() {
    for (bug, sign) in [
        (Bug::WipesBeforeRescan, "wiped before a quorum has"),
        (Bug::ReadmitsWithRegisters, "after the outage, key"),
        (Bug::RetiresTwoAtOnce, "redundancy does not return"),
        (Bug::RetiresUnreached, "retired without need"),
    ] {
        seeds::assert_shows(bug, SEEDS, &[sign], |seed| run(seed, Some(Flaw::Planted(bug))));
    }
}
