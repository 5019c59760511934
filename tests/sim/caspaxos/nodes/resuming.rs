//! All nodes come back from copies that refute one another, and resume as nodes with self-repair do.

use kv::Command;
use rand::RngExt;
use rand::seq::SliceRandom;

use super::links::Link;
use super::{Flaw, SECOND, World};
use crate::bugs::Bug;

const SEEDS: u64 = 40;

impl World {
    /// Lets self-repair work, while messages are lost and nodes restart.
    fn resume(&mut self, turns: usize) {
        let pairs = self.nodes().flat_map(|from| [1, 2].map(|step| (from, (from + step) % 3)));
        self.links.extend(pairs.map(|ends| (ends, Link::Lossy(0.02))));
        for _ in 0..turns {
            let victim = self.random.random_range(0..60);
            if victim < 3 && self.processes[victim].is_some() {
                self.stop(victim);
                self.start(victim);
            }
            self.wait(SECOND / 4);
        }
        self.links.clear();
    }
}

fn run(seed: u64, flaw: Option<Flaw>) -> Result<(), String> {
    let (mut world, mut nodes) = (World::with_tasks(seed, flaw, 3), [0, 1, 2]);
    nodes.shuffle(&mut world.random);
    let [first, second, third] = nodes;
    assert!(world.write(second, "old"));
    // The earliest copy misses a write or a delete that was acknowledged before it was taken.
    let earliest = world.copy(first);
    world.stop(first);
    let (command, mut value) = match world.random.random() {
        true => (Command::Set("new".into()), Some("new")),
        false => (Command::Delete, None),
    };
    world.ask(second, command).expect("a quorum serves");
    world.start(first);
    world.resume(8);
    // The tombstone is collected.
    world.wait(10 * SECOND);
    let middle = world.copy(second);
    if world.random.random() && world.write(third, "latest") {
        value = Some("latest");
    }
    world.outdate_copies();
    let copies = [earliest, middle, world.copy(third)];
    let token =
        world.ask(third, Command::Set("lost".into())).expect("all serve").after.modified_index;

    nodes.into_iter().zip(copies).for_each(|(node, copy)| drop(world.replace(node, copy)));
    nodes.shuffle(&mut world.random);
    for node in nodes {
        world.start(node);
        world.resume(12);
    }
    world.resume(60);
    world.expect(value)?;
    let next = (0..5).find_map(|_| world.ask(first, Command::Set("after".into())));
    if next.ok_or("the cluster does not serve")?.after.modified_index <= token {
        return Err("a fencing token is used again".into());
    }
    let (_, now) = world.volumes[first].kept.clone().expect("it has a cluster");
    match now.is_settled() && now.prepare.size == 2 {
        true => world.expect(Some("after")),
        false => Err(format!("the resumption does not end: {now:?}")),
    }
}

#[test]
fn nothing_that_a_copy_has_is_lost_and_no_token_repeats() {
    super::run_all("resuming", SEEDS, |seed| (1_u64, run(seed, None)));
}

#[test]
#[ignore = "it replays the seed in SIM_SEED"]
fn replay() {
    super::replay(|seed| run(seed, None));
}

#[test]
fn finds_a_revived_key_and_a_repeated_token() {
    for (bug, evidence) in [
        (Bug::RevivesCollectedKeys, &["a write is lost"][..]),
        (Bug::TrustsOldWitness, &["used again", "a write is lost"]),
    ] {
        seeds::assert_shows(bug, SEEDS, evidence, |seed| {
            (1_u64, run(seed, Some(Flaw::Planted(bug))))
        });
    }
}
