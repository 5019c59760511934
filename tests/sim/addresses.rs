//! A node's address book, while acceptors come, go and are repaired, and their nodes fall silent or
//! give their addresses to other clusters.

use std::collections::{BTreeMap, BTreeSet};

use caspaxos::address_book::{AddressBook, Introduction};
use caspaxos::{AcceptorId, Configuration, Epoch};
use identity::ClusterId;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use seeds::pick;

use crate::bugs::Bug;

const SEEDS: u64 = 100;
const NAMES: [&str; 5] = ["a1", "a2", "a3", "a4", "a5"];

/// Three to five of the acceptors, of which a repair may have taken one out of the lists.
fn draw_configuration(random: &mut SmallRng) -> (Configuration, Vec<AcceptorId>) {
    let mut members = NAMES.map(AcceptorId::from).to_vec();
    for _ in 0..random.random_range(0..3) {
        members.remove(random.random_range(0..members.len()));
    }
    let quorum = members.len() / 2 + 1;
    let whole = Configuration::uniform(Epoch(1), &members, quorum, quorum);
    let repairing = whole.after(caspaxos::repair::leave(&whole, pick(random, &members))).unwrap();
    (if random.random() { whole } else { repairing }, members)
}

fn run(seed: u64, bug: Option<Bug>) -> Result<(), String> {
    let _planted = bug.map(Bug::plant);
    let mut random = SmallRng::seed_from_u64(seed);
    let [ours, other] = [1, 2].map(|id| ClusterId::new(id).unwrap());
    let (mut book, mut heard_from) = (AddressBook(BTreeMap::new()), BTreeSet::new());
    for _ in 0..20 {
        let (now, members) = draw_configuration(&mut random);
        for id in &members {
            let says = |acceptor: &AcceptorId, clients| Introduction {
                acceptor: acceptor.clone(),
                clients,
            };
            let heard = match random.random_range(0..5) {
                0 => None,
                1 => Some(says(id, Some((other, "a stranger".to_owned())))),
                2 => Some(says(&"a9".into(), Some((ours, "another node".to_owned())))),
                3 => Some(says(id, None)),
                _ => {
                    heard_from.insert(id.clone());
                    Some(says(id, Some((ours, id.to_string()))))
                }
            };
            book.note(ours, id, heard);
        }
        book.follow(&now);
        heard_from.retain(|id| members.contains(id));
        let listed = Vec::from_iter(book.0.values().flatten().cloned());
        let expected = Vec::from_iter(heard_from.iter().map(ToString::to_string));
        if let Some(wrong) = listed.iter().find(|it| !expected.contains(it)) {
            return Err(format!("clients are sent to {wrong}"));
        } else if listed != expected {
            return Err(format!("a node is forgotten: {listed:?} are listed, not {expected:?}"));
        }
    }
    Ok(())
}

#[test]
fn a_node_is_listed_from_its_first_response_until_its_removal() {
    (0..SEEDS).for_each(|seed| assert_eq!(run(seed, None), Ok(()), "seed {seed}"));
}

#[test]
fn finds_a_stranger_and_a_forgotten_node() {
    for (bug, sign) in [(Bug::ListsStrangers, "a stranger"), (Bug::ForgetsSilentNodes, "forgotten")]
    {
        seeds::assert_shows(bug, SEEDS, &[sign], |seed| (0_u64, run(seed, Some(bug))));
    }
}
