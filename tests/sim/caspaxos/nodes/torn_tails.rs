//! The power fails, and some disks lose a write that they have acknowledged.

use std::time::Duration;

use kv::Command;
use rand::RngExt;
use rand::seq::SliceRandom;

use super::{Flaw, SECOND, World};
use crate::bugs::Bug;

const SEEDS: u64 = 60;
const LIMIT: Duration = Duration::from_secs(40);

impl World {
    /// Stops a node in the middle of a write that it has not acknowledged, and starts it again.
    pub(super) fn interrupt(&mut self, node: usize) {
        self.stop(node);
        self.volumes[node].tear();
        self.start(node);
    }

    fn torn(&self) -> Vec<usize> {
        let is_torn = |node: &usize| {
            self.processes[*node].as_ref().is_some_and(|it| it.membership().is_torn())
        };
        self.nodes().filter(is_torn).collect()
    }

    /// Restarts the torn nodes without self-repair, as the log tells an operator to.
    fn accept_torn_tails(&mut self) {
        self.torn().into_iter().for_each(|node| self.restart(node, false));
    }

    fn restart(&mut self, node: usize, self_repair: bool) {
        self.stop(node);
        self.volumes[node].accepts_torn_tail = !self_repair;
        self.start(node);
    }

    fn is_resuming(&self, node: usize) -> bool {
        let own = self.processes[node].as_ref().expect("the node runs").membership();
        own.fence.configuration.as_ref().is_some_and(|it| it.resumption().is_some())
    }

    /// Waits until all acceptors serve with their original quorums.
    fn becomes_whole(&mut self) -> bool {
        let is_whole = |world: &mut World| {
            let has_returned = |node: usize| {
                let own = world.processes[node].as_ref().expect("all nodes run").membership();
                let now = own.fence.configuration.as_ref();
                own.generations.serves()
                    && now.is_some_and(|it| {
                        (&it.prepare, &it.accept) == (&world.initial.prepare, &world.initial.accept)
                    })
            };
            world.nodes().all(has_returned).then_some(())
        };
        self.within(LIMIT, is_whole).is_some()
    }
}

/// Only a bare majority stores a write, and all but one of those may lose it.
fn run(seed: u64, flaw: Option<Flaw>) -> Result<(), String> {
    let size = if seed.is_multiple_of(3) { 5 } else { 3 };
    let mut world = World::with_tasks(seed, flaw, size);
    let mut nodes = Vec::from_iter(world.nodes());
    nodes.shuffle(&mut world.random);
    let (holders, lagging) = nodes.split_at(size / 2 + 1);
    assert!(world.write(holders[0], "old"));
    lagging.iter().for_each(|node| world.stop(*node));
    world.outdate_copies();
    let losers = &holders[1..=world.random.random_range(1..holders.len())];
    let earlier = Vec::from_iter(losers.iter().map(|node| world.copy(*node)));
    assert!(world.write(holders[0], "new"));
    for (node, mut volume) in losers.iter().zip(earlier) {
        // A full segment has no room for a torn frame, so that disk loses nothing.
        if volume.tear() {
            world.replace(*node, volume);
        }
    }
    // The other nodes lose their power too, unless they are lucky, but no acknowledged write.
    for node in &nodes {
        if !losers.contains(node) && world.random.random_bool(0.8) {
            world.stop(*node);
            if world.random.random_bool(0.3) {
                world.volumes[*node].tear();
            }
        }
    }
    // The node that still has the write starts last.
    nodes[1..].shuffle(&mut world.random);
    for node in nodes.clone().into_iter().rev() {
        world.start(node);
        world.wait_at_most(2 * SECOND);
        // A read may write the value again, so half of the seeds leave that to the rescan.
        if seed.is_multiple_of(2) {
            world.expect(Some("new"))?;
        }
    }
    if !world.becomes_whole() {
        return Err("the acceptors do not return".into());
    }
    // The acceptors that lost the write are trusted again, so any minority may now fail.
    nodes.shuffle(&mut world.random);
    nodes[..size / 2].iter().for_each(|node| world.stop(*node));
    world.expect(Some("new"))
}

#[test]
fn a_write_survives_while_one_disk_has_it() {
    super::run_all("torn_tails", SEEDS, |seed| (1_u64, run(seed, None)));
}

#[test]
#[ignore = "it replays the seed in SIM_SEED"]
fn replay() {
    super::replay(|seed| run(seed, None));
}

#[test]
fn finds_a_stale_read() {
    let (bug, evidence) = (Bug::TrustsTornStore, &["a write is lost"]);
    seeds::assert_shows(bug, SEEDS, evidence, |seed| (1_u64, run(seed, Some(Flaw::Planted(bug)))));
}

#[test]
fn interrupted_writes_cost_no_safety_copy_and_no_indices() {
    for count in 1..=3 {
        let mut world = World::with_tasks(count as u64, None, 3);
        let before = world.ask(0, Command::Set("kept".into())).unwrap().after.modified_index;
        (0..count).for_each(|node| world.interrupt(node));
        assert_eq!(world.torn().len(), count);
        assert!(world.becomes_whole(), "{count} torn");
        assert_eq!(world.expect(Some("kept")), Ok(()));
        let next = world.within(LIMIT, |world| world.ask(0, Command::Set("next".into())));
        assert!(next.unwrap().after.modified_index < before + (1 << 20), "{count} torn");
        assert!(world.volumes.iter().all(|it| it.safety_copies.first().is_none()), "{count} torn");
    }
}

#[test]
fn a_majority_with_a_torn_store_waits_across_restarts_until_an_operator_accepts_it() {
    let mut world = World::with_tasks(0, None, 3);
    assert!(world.write(0, "kept"));
    world.stop(2);
    world.interrupt(1);
    world.stop(1);
    world.start(1);
    let read = |world: &mut World| world.within(LIMIT, |world| world.ask(0, Command::Get));
    assert!(read(&mut world).is_none());
    world.accept_torn_tails();
    assert_eq!(read(&mut world).unwrap().after.value, Some("kept".into()));
    // The operator turns self-repair on again, and the third host is still away.
    world.restart(1, true);
    assert!(read(&mut world).is_some());
}

#[test]
fn the_operators_step_works_if_a_host_dies_while_the_others_rescan() {
    let mut stuck = 0;
    for seed in 0..SEEDS {
        let mut world = World::with_tasks(seed, None, 3);
        assert!(world.write(0, "kept"));
        world.interrupt(1);
        world.wait_at_most(2 * SECOND);
        world.stop(2);
        world.wait(3 * SECOND);
        stuck += world.torn().len();
        world.accept_torn_tails();
        let read = world.within(LIMIT, |world| world.ask(0, Command::Get));
        assert_eq!(read.and_then(|it| it.after.value), Some("kept".into()), "seed {seed}");
    }
    assert!(stuck > 0 && stuck < SEEDS as usize, "the host dies too early or too late: {stuck}");
}

/// A host dies at any point of the resumption. Returns whether the others were waiting for it.
fn lose_a_host_while_resuming(seed: u64) -> Result<bool, String> {
    let size = if seed.is_multiple_of(3) { 5 } else { 3 };
    let mut world = World::with_tasks(seed, None, size);
    assert!(world.write(0, "old"));
    (0..=size / 2).for_each(|node| world.interrupt(node));
    world.wait_at_most(3 * SECOND);
    let dead = world.random.random_range(0..size);
    let others = Vec::from_iter(world.nodes().filter(|node| *node != dead));
    world.stop(dead);
    world.wait(3 * SECOND);
    let is_stuck = others.iter().all(|node| world.is_resuming(*node));
    if is_stuck && world.within(5 * SECOND, |it| it.ask(others[0], Command::Get)).is_some() {
        // Only a final step that was decided before the host died may end the wait.
        let still = others.iter().all(|node| world.is_resuming(*node));
        assert!(!still, "seed {seed}: torn stores serve without an operator");
    }
    for node in &others {
        world.restart(*node, false);
        world.wait_at_most(SECOND);
    }
    let read = world.within(LIMIT, |world| world.ask(others[0], Command::Get));
    if read.and_then(|it| it.after.value) != Some("old".into()) {
        return Err("the step does not bring the key back".into());
    }
    // The result of the step lasts, and the host may still return.
    others.iter().for_each(|node| world.restart(*node, true));
    if world.within(LIMIT, |it| it.ask(others[0], Command::Set("new".into()))).is_none() {
        return Err("the wait has returned with self-repair".into());
    }
    world.start(dead);
    if !world.becomes_whole() {
        return Err("the acceptors do not return".into());
    }
    world.stop(others[0]);
    world.expect(Some("new")).map(|()| is_stuck)
}

#[test]
fn the_operators_step_works_if_a_host_dies_while_all_resume() {
    let run = |seed| lose_a_host_while_resuming(seed).unwrap_or_else(|why| panic!("{seed}: {why}"));
    let stuck = (0..SEEDS).filter(|seed| run(*seed)).count();
    assert!(stuck > 0 && stuck < SEEDS as usize, "the host dies too early or too late: {stuck}");
}
