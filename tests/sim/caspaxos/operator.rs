//! What a simulated operator asks for. The planner of `gryadkactl acceptors` turns that into steps.
//!
//! If a step says that all keys are rescanned, the caller rescans them first.

use std::collections::BTreeMap;

use caspaxos::configuration::plan;
use caspaxos::configuration::plan::{Lists, Next, NextLists, Operation, PlanError, majority};
use caspaxos::{AcceptorId, Configuration, ConfigurationStep, Quorum};
use rand::RngExt;
use rand::rngs::SmallRng;
use rand::seq::IteratorRandom;

/// The next step towards `wanted` of the acceptors `all`, unless there is nothing to do.
pub fn next_step(
    now: &Configuration,
    wanted: usize,
    all: &[AcceptorId],
    random: &mut SmallRng,
) -> Option<ConfigurationStep> {
    let Configuration { epoch, prepare, accept, held, .. } = now.clone();
    let mut lists =
        Lists { epoch, prepare, accept, rescan_needed: !held.is_empty(), repairing: None };
    let operation = draw_operation(&lists, wanted, all, random);
    // An operator who makes steps by hand may skip a rescan. Proposers must refuse that where it is unsafe.
    if now.acceptors().count() != wanted && random.random() {
        lists.rescan_needed = false;
    }
    match plan::next(&lists, &operation) {
        Ok(Next::Done) => None,
        Ok(Next::Rescan) => Some(step(now, lists.prepare, lists.accept, true)),
        Ok(Next::Step(NextLists { prepare, accept })) => Some(step(now, prepare, accept, false)),
        Err(PlanError::NoMajority { .. } | PlanError::UnknownShape { .. }) => Some(align(now)),
        Err(error) => panic!("{operation:?} is refused at {now:?}: {error}"),
    }
}

fn draw_operation(
    lists: &Lists,
    wanted: usize,
    all: &[AcceptorId],
    random: &mut SmallRng,
) -> Operation {
    let members = &lists.prepare.acceptors;
    let grows = wanted > members.len();
    let id = match lists.accept.acceptors.iter().find(|id| !members.contains(id)) {
        Some(in_flight) => in_flight,
        // Repeating a command finishes its last rescan.
        None if wanted == members.len() => return Operation::Grow(members[0].clone()),
        None => all.iter().filter(|id| lists.has(id) != grows).choose(random).expect("one is left"),
    };
    if grows { Operation::Grow(id.clone()) } else { Operation::Shrink(id.clone()) }
}

/// A step by hand to a smaller accept quorum and a larger prepare quorum, if there can be one.
pub fn uneven_step(now: &Configuration, random: &mut SmallRng) -> Option<ConfigurationStep> {
    let acceptors = &now.prepare.acceptors;
    let accept = (1..majority(acceptors.len())).choose(random)?;
    let quorum = |size| Quorum { acceptors: acceptors.clone(), size };
    Some(step(now, quorum(acceptors.len() + 1 - accept), quorum(accept), false))
}

/// A step by hand towards lists that the planner takes. The accept quorum changes first.
fn align(now: &Configuration) -> ConfigurationStep {
    let accept = Quorum { size: majority(now.accept.acceptors.len()), ..now.accept.clone() };
    let prepare = if accept.size > now.accept.size { &now.prepare } else { &accept };
    step(now, prepare.clone(), accept.clone(), *prepare != now.prepare)
}

fn step(
    now: &Configuration,
    prepare: Quorum,
    accept: Quorum,
    is_rescanned: bool,
) -> ConfigurationStep {
    ConfigurationStep { from: now.epoch, prepare, accept, addresses: BTreeMap::new(), is_rescanned }
}
