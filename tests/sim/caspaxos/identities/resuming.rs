//! All nodes come back from copies that refute one another, and resume as nodes with self-repair do.

use caspaxos::repair::{Next, Repairer, Statuses, rewrite};
use caspaxos::{Bug, Event, MembershipRequest, Reply, Request};
use kv::{Command, Key};
use rand::Rng;
use rand::seq::SliceRandom;

use super::{Flaw, SECOND, World, name};

const SEEDS: u64 = 40;

impl World {
    /// Sends a request of a node's proposer to each acceptor that it can reach.
    fn ask_all(&mut self, node: usize, request: &Request) -> Statuses {
        let mut statuses = Statuses::new();
        for to in 0..3 {
            let Some(process) = &self.processes[node] else { break };
            let call = process.proposer.caller().call(request.clone());
            let is_lost = self.random.random_bool(0.1);
            let Some(reply) = (!is_lost).then(|| self.serve(to, call)).flatten() else { continue };
            if let Reply::Status(status) = &reply {
                statuses.insert(name(to), status.clone());
            }
            self.give(node, Event::TurnedAway { by: name(to), reply });
        }
        statuses
    }

    /// Lets random nodes do what the resumption needs, while others restart.
    fn resume(&mut self, turns: usize) {
        let mut repairers = [(); 3].map(|()| Repairer::default());
        for _ in 0..turns {
            let (node, victim) = (self.random.random_range(0..3), self.random.random_range(0..60));
            if victim < 3 && self.processes[victim].is_some() {
                self.replace(victim, self.copy(victim));
                self.start(victim);
            }
            self.wait(SECOND / 4);
            let statuses = self.ask_all(node, &Request::Status);
            let Some(proposer) = self.processes[node].as_ref().map(|it| &it.proposer) else {
                continue;
            };
            let Some(cluster) = proposer.cluster() else { continue };
            let now = proposer.configuration().clone();
            match repairers[node].next(cluster, &now, statuses) {
                Next::Resume(fence) => {
                    self.ask_all(
                        node,
                        &Request::Membership(MembershipRequest::RaiseFence { fence }),
                    );
                }
                Next::Step(step)
                    if now.resumption().is_some() && self.ask(node, rewrite()).is_some() =>
                {
                    self.give(
                        node,
                        Event::Reconfigure { id: 0, step, deadline: self.now + SECOND },
                    );
                }
                _ => {}
            }
        }
    }

    /// Lets so many generations pass that earlier copies are known to be old.
    fn age_copies(&mut self, node: usize) {
        for _ in 0..4 {
            let (id, deadline) = (0, self.now + SECOND);
            let (key, submission) =
                (Key::try_from("other").expect("a key"), Command::Add(1).into());
            self.give(node, Event::Submitted { id, key, submission, deadline });
            self.wait(SECOND / 4);
            self.give(node, Event::MarkDue);
            self.wait(SECOND / 4);
        }
    }

    fn collect(&mut self, node: usize, index: u64) {
        let keys = vec![(Key::try_from("k").expect("a key"), index)];
        self.give(node, Event::Collect { id: 0, keys, deadline: self.now + SECOND });
        self.wait(SECOND);
    }
}

fn run(seed: u64, flaw: Option<Flaw>) -> Result<(), String> {
    let (mut world, mut nodes) = (World::new(seed, flaw, 3), [0, 1, 2]);
    nodes.shuffle(&mut world.random);
    let [first, second, third] = nodes;
    assert!(world.write(second, "old"));
    // The earliest copy misses a write or a delete that was acknowledged before it was taken.
    let earliest = world.copy(first);
    world.replace(first, world.copy(first));
    let (command, mut value) = match world.random.random() {
        true => (Command::Set("new".into()), Some("new")),
        false => (Command::Delete, None),
    };
    let index = world.ask(second, command).expect("a quorum serves").after.modified_index;
    world.start(first);
    world.resume(8);
    world.collect(second, index);
    world.age_copies(second);
    let middle = world.copy(second);
    if world.random.random() && world.write(third, "latest") {
        value = Some("latest");
    }
    world.age_copies(third);
    let copies = [earliest, middle, world.copy(third)];
    let token =
        world.ask(third, Command::Set("lost".into())).expect("all serve").after.modified_index;

    nodes.into_iter().zip(copies).for_each(|(node, copy)| world.replace(node, copy));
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
    seeds::run_all("caspaxos::identities::resuming", SEEDS, |seed| (1_u64, run(seed, None)));
}

#[test]
#[ignore = "it replays the seed in SIM_SEED"]
fn replay() {
    let seed = seeds::number_from_environment("SIM_SEED").expect("SIM_SEED is the seed to replay");
    assert_eq!(run(seed, None), Ok(()));
}

#[test]
fn finds_a_revived_key_and_a_repeated_token() {
    for (bug, signs) in [
        (Bug::RevivesCollectedKeys, &["a write is lost"][..]),
        (Bug::TrustsOldWitness, &["used again", "a write is lost"]),
    ] {
        seeds::assert_shows(bug, SEEDS, signs, |seed| {
            (1_u64, run(seed, Some(Flaw::Proposer(bug))))
        });
    }
}
