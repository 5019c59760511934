//! Whole nodes start with outdated flags, on a neighbour's directory, and all at once from copies.

use std::time::Duration;

use caspaxos::Event;
use kv::Command;
use rand::RngExt;
use rand::seq::SliceRandom;

use super::super::operator::next_step;
use super::{Flaw, SECOND, Volume, World, name};
use crate::bugs::Bug;

/// How many seeds run without a planted bug. Each bug must be found among the same seeds.
const SEEDS: u64 = 90;

/// The cluster has grown from one node to three, and the first comes back empty.
fn wipe_first_node(seed: u64, flaw: Option<Flaw>) -> Result<(), String> {
    let mut world = World::new(seed, flaw, 1);
    for _ in 0..40 {
        let (_, now) = world.volumes[0].kept.clone().ok_or("no cluster is bootstrapped")?;
        let Some(step) = next_step(&now, 3, &[0, 1, 2].map(name), &mut world.random) else {
            break;
        };
        // There is no key to rescan yet.
        let deadline = world.now + SECOND;
        world.give(0, Event::Reconfigure { id: 0, step, deadline });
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
        nodes.into_iter().zip(copies).for_each(|(node, copy)| drop(world.replace(node, copy)));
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
    seeds::run_all("caspaxos::nodes::identities", SEEDS, |seed| run(seed, None));
}

#[test]
#[ignore = "it replays the seed in SIM_SEED"]
fn replay() {
    super::replay(|seed| run(seed, None).1);
}

#[test]
fn finds_a_second_cluster_a_fork_and_a_false_identity() {
    for (flaw, sign) in [
        (Flaw::AcceptorIgnoresCallers, "a second cluster"),
        (Flaw::ProposerRepeatsCounters, "a write is lost"),
        (Flaw::Planted(Bug::AcceptorTrustsDirectory), "neighbour's directory"),
    ] {
        seeds::assert_shows(flaw, SEEDS, &[sign], |seed| run(seed, Some(flaw)));
    }
}
