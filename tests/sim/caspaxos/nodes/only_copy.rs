//! **Nothing automatic destroys the only copy.**
//!
//! Clients write and delete, and volumes are copied at random moments. Then any set of nodes starts on
//! copies or on empty volumes, and any of the others restart. Self-repair does what it will, and the
//! right volumes may return one by one. At last the operator starts every node on its right volume, or on
//! the first safety copy in that. Every acknowledged write and delete must be there.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use caspaxos::{Lifetime, Membership};
use kv::{Command, Outcome};
use rand::RngExt;
use rand::seq::SliceRandom;
use seeds::pick;

use super::clients::KEYS;
use super::{Flaw, Process, SECOND, Volume, World, name, node_of};
use crate::bugs::Bug;

const SEEDS: u64 = 150;
const SERVICE_BOUND: Duration = Duration::from_secs(20);

seeds::statistics! {
    resumptions,
    safety_copies_used,
    /// The cluster has waited for its operator beside a node that kept running.
    refusals,
    /// A limit that `docs/internals/repair.md` states: a copy has passed as current, because no node
    /// that responded knew better, and the property has then failed.
    failures_after_undetected_copies,
}

struct Scenario {
    world: World,
    acknowledged: BTreeMap<&'static str, Option<Bytes>>,
    /// The right volumes of the nodes that run on wrong ones.
    unmounted: BTreeMap<usize, Volume>,
    has_undetected_copy: bool,
    seen: Statistics,
}

impl Scenario {
    fn run(&mut self) -> Result<(), String> {
        let snapshots = self.work()?;
        match self.world.random.random_ratio(1, 8) {
            true => self.corrupt_stores(),
            false => self.mount_wrong_volumes(snapshots)?,
        }
        self.go_back()?;
        self.world.violation.take().map_or(Ok(()), Err)
    }

    fn request(&mut self, key: &str, command: Command) -> Option<Outcome> {
        self.world.within(SERVICE_BOUND, |world| {
            let running = Vec::from_iter(world.nodes().filter(|it| world.processes[*it].is_some()));
            let node = *pick(&mut world.random, &running);
            world.request(node, key, command.clone(), Lifetime::Permanent)
        })
    }

    /// Writes and deletes, at times while a node is down. Returns a snapshot of each volume.
    fn work(&mut self) -> Result<BTreeMap<usize, Volume>, String> {
        let mut snapshots = BTreeMap::new();
        for turn in 0..4 {
            let absent = self.world.random.random_range(self.world.nodes());
            if self.world.random.random_ratio(1, 3) {
                self.world.stop(absent);
            }
            for _ in 0..3 {
                let key = *pick(&mut self.world.random, &KEYS);
                let is_write = turn == 0 || self.world.random.random();
                let value = is_write.then(|| Bytes::from(self.world.next_serial().to_string()));
                let command = value.clone().map_or(Command::Delete, Command::Set);
                self.request(key, command).ok_or("a quorum does not serve")?;
                self.acknowledged.insert(key, value);
            }
            self.world.start(absent);
            for node in self.world.nodes() {
                if self.world.random.random_ratio(1, 2 * turn + 1) {
                    snapshots.insert(node, self.world.copy(node));
                }
            }
            self.world.wait_at_most(5 * SECOND);
        }
        Ok(snapshots)
    }

    /// Scrubs find corruption in any number of stores at the same time.
    fn corrupt_stores(&mut self) {
        let world = &mut self.world;
        world.volumes.iter_mut().for_each(|volume| volume.is_being_scrubbed = true);
        world.wait(2 * SECOND);
        for volume in &mut world.volumes {
            volume.is_being_scrubbed = false;
            volume.is_corrupt = world.random.random();
        }
        world.wait_at_most(10 * SECOND);
    }

    fn mount_wrong_volumes(&mut self, snapshots: BTreeMap<usize, Volume>) -> Result<(), String> {
        let world = &mut self.world;
        let mut copies = Vec::new();
        let mut keeps_running = false;
        for (node, snapshot) in snapshots {
            let is_serving = world.readiness(node).is_ok();
            match world.random.random_range(0..12) {
                0 => drop(self.unmounted.insert(node, world.replace(node, Volume::default()))),
                1..8 => {
                    self.unmounted.insert(node, world.replace(node, snapshot));
                    copies.push(node);
                }
                8 | 9 => world.stop(node),
                _ => keeps_running |= is_serving,
            }
            world.volumes[node].safety_copies.set_full(world.random.random_ratio(1, 10));
        }
        world.trace(format_args!(
            "* {:?} are replaced, {copies:?} by copies",
            self.unmounted.keys()
        ));
        let is_restore =
            world.processes.iter().all(Option::is_none) && copies.len() == self.unmounted.len();
        self.start_all();
        self.world.wait_at_most(8 * SECOND);
        self.world.volumes.iter().for_each(|volume| volume.safety_copies.set_full(false));
        if is_restore {
            self.await_readiness().ok_or("the cluster does not resume")?;
        }
        let has_resumed = self.world.volumes.iter().any(|volume| volume.has_resumed);
        self.seen.resumptions += u64::from(has_resumed);
        self.note_undetected(&copies);
        if has_resumed && keeps_running {
            return self.unless_limit("the cluster resumes beside a running acceptor".into());
        }
        if keeps_running {
            self.check_refusal()?;
        }
        self.return_right_volumes(copies);
        Ok(())
    }

    /// While a serving acceptor knows later stores of most others, no node may serve.
    fn check_refusal(&mut self) -> Result<(), String> {
        let world = &mut self.world;
        world.wait(4 * SECOND);
        let stores = Vec::from_iter(world.processes.iter().flatten().map(Process::membership));
        let knows_better = |witness: &&Membership| {
            let refuted = witness.known.iter().filter(|(id, known)| {
                let store = stores[node_of(id)];
                store.cluster.is_some() && !store.claim().continues(**known)
            });
            witness.generations.serves() && 2 * refuted.count() > stores.len()
        };
        if !stores.iter().any(knows_better) {
            return Ok(());
        }
        self.seen.refusals += 1;
        match world.nodes().find(|node| world.ask(*node, Command::Get).is_some()) {
            Some(node) => {
                Err(format!("{} serves old copies beside a running acceptor", name(node)))
            }
            None => Ok(()),
        }
    }

    /// In half of the seeds, the right volumes return one by one while the other nodes run.
    fn return_right_volumes(&mut self, mut copies: Vec<usize>) {
        if self.world.random.random() {
            while let Some((node, volume)) = self.unmounted.pop_first() {
                self.note_undetected(&copies);
                copies.retain(|it| *it != node);
                self.world.replace(node, volume);
                self.world.start(node);
                self.world.wait_at_most(5 * SECOND);
            }
        }
    }

    fn note_undetected(&mut self, copies: &[usize]) {
        let volumes = &self.world.volumes;
        self.has_undetected_copy |= copies.iter().any(|node| volumes[*node].has_passed_as_current);
    }

    fn unless_limit(&mut self, failure: String) -> Result<(), String> {
        self.seen.failures_after_undetected_copies |= u64::from(self.has_undetected_copy);
        if self.has_undetected_copy { Ok(()) } else { Err(failure) }
    }

    fn start_all(&mut self) {
        let mut nodes = Vec::from_iter(self.world.nodes());
        nodes.shuffle(&mut self.world.random);
        let pause = *pick(&mut self.world.random, &[Duration::ZERO, SECOND / 20, 2 * SECOND]);
        for node in nodes {
            self.world.start(node);
            self.world.wait_at_most(pause);
        }
    }

    fn await_readiness(&mut self) -> Option<()> {
        let are_ready =
            |world: &mut World| world.nodes().try_for_each(|it| world.readiness(it).ok());
        self.world.within(SERVICE_BOUND, are_ready)
    }

    fn go_back(&mut self) -> Result<(), String> {
        for node in self.world.nodes() {
            let mounted = self.world.replace(node, Volume::default());
            let right = self.unmounted.remove(&node).unwrap_or(mounted);
            let saved = right.safety_copies.first();
            self.seen.safety_copies_used += u64::from(saved.is_some());
            self.world.trace(format_args!(
                "* {} has a safety copy: {}",
                name(node),
                saved.is_some()
            ));
            self.world.volumes[node] = saved.unwrap_or(right);
            self.world.volumes[node].kept = None;
        }
        self.world.nodes().for_each(|node| self.world.start(node));
        for (key, expected) in self.acknowledged.clone() {
            let found = self.request(key, Command::Get).map(|outcome| outcome.after.value);
            if found.as_ref() != Some(&expected) {
                let failure =
                    format!("the right volumes give {found:?} for {key}, not {expected:?}");
                return self.unless_limit(failure);
            }
        }
        Ok(())
    }
}

fn run(seed: u64, flaw: Option<Flaw>) -> seeds::Run<Statistics> {
    let mut scenario = Scenario {
        world: World::with_tasks(seed, flaw, if seed.is_multiple_of(3) { 5 } else { 3 }),
        acknowledged: BTreeMap::new(),
        unmounted: BTreeMap::new(),
        has_undetected_copy: false,
        seen: Statistics::default(),
    };
    let result = scenario.run();
    (scenario.seen, result)
}

#[test]
fn the_right_volumes_have_every_write_and_delete() {
    let (seeds, seen) = super::run_all("only_copy", SEEDS, |seed| run(seed, None));
    let rarest = seen.resumptions.min(seen.safety_copies_used).min(seen.refusals);
    assert!(seeds < SEEDS || rarest * 20 > seeds, "a case is too rare:\n{seen}");
}

#[test]
#[ignore = "it replays the seed in SIM_SEED"]
fn replay() {
    super::replay(|seed| run(seed, None).1);
}

#[test]
fn finds_each_rule_that_destroys_data() {
    for (bug, sign) in [
        (Bug::ResumesBesideRunningAcceptor, "beside a running acceptor"),
        (Bug::OverwritesWithoutCopy, "the right volumes give Some"),
        (Bug::CountsOnSuspects, "without an intact quorum"),
    ] {
        seeds::assert_shows(bug, SEEDS, &[sign], |seed| run(seed, Some(Flaw::Planted(bug))));
    }
}
