//! Rivals on one key whose value takes long to cross a link.

use std::collections::BTreeMap;
use std::time::Duration;

use kv::Command;

use super::{ONE_MACHINE, Times, World};

/// The time of a byte at 1 Mbit/s.
const SLOW: Duration = Duration::from_micros(8);
/// When the rivals begin.
const START: Duration = Duration::from_secs(100);

/// The bandwidth between the nodes. Large messages queue on each link, and small ones pass them.
#[derive(Default)]
pub struct Wires {
    time_per_byte: Duration,
    /// By the sending and the receiving node.
    busy_until: BTreeMap<[usize; 2], Duration>,
    /// By the proposer and the acceptor.
    transfers_until: BTreeMap<[usize; 2], Duration>,
}

impl Wires {
    /// When a message to or from `proposer` arrives that would otherwise arrive `at` that time.
    pub fn carry(
        &mut self,
        at: Duration,
        proposer: usize,
        [from, to]: [usize; 2],
        bytes: usize,
    ) -> Duration {
        if from == to || bytes < 16 << 10 || self.time_per_byte.is_zero() {
            return at;
        }
        let busy_until = self.busy_until.entry([from, to]).or_default();
        *busy_until = at.max(*busy_until) + self.time_per_byte * bytes as u32;
        let acceptor = if from == proposer { to } else { from };
        let until = self.transfers_until.entry([proposer, acceptor]).or_default();
        *until = (*until).max(*busy_until);
        *busy_until
    }

    /// The acceptors with which a proposer has a transfer.
    pub fn transferring(&self, now: Duration, proposer: usize) -> impl Iterator<Item = usize> {
        let own = self.transfers_until.range([proposer, 0]..[proposer + 1, 0]);
        // The reply to an accept takes a moment too.
        let open = own.filter(move |(_, until)| now < **until + Duration::from_millis(300));
        open.map(|([_, acceptor], _)| *acceptor)
    }
}

fn write(world: &mut World, at: Duration, proposer: usize, bytes: usize) {
    world.ask(at, proposer, "large", Command::Set(vec![proposer as u8; bytes].into()));
}

/// A cluster whose links have become slow since the key got a value of this size.
fn slowed(nodes: usize, round_trip_ms: u64, bytes: usize) -> World {
    let far = 500 * round_trip_ms..550 * round_trip_ms;
    let mut world = World::new(nodes, nodes, Times { far, ..ONE_MACHINE });
    for number in 0..10 * nodes {
        world.ask(Duration::ZERO, number % nodes, &format!("k{number}"), Command::Add(1));
    }
    write(&mut world, START / 2, 0, bytes);
    while world.next_answer().is_some() {}
    world.wires.time_per_byte = SLOW;
    world
}

/// How long it takes until a write through each node is done, if they begin `gap` apart.
fn time_of_rivals(world: &mut World, bytes: usize, gap: Duration) -> Duration {
    (0..world.proposers.len()).for_each(|it| write(world, START + gap * it as u32, it, bytes));
    let (mut last, mut answers) = (START, 0);
    while let Some(answer) = world.next_answer() {
        assert_eq!(answer.result.err(), None, "after {:?}", answer.took);
        (last, answers) = (answer.at, answers + 1);
    }
    assert_eq!(answers, world.proposers.len(), "every write has an answer");
    last - START
}

#[test]
fn each_rival_needs_little_more_than_its_two_phases() {
    for (nodes, bytes) in [(3, 50_000), (3, 300_000), (3, 1_000_000), (5, 50_000), (5, 300_000)] {
        for round_trip_ms in [1, 100, 450] {
            let phase = SLOW * bytes as u32 + Duration::from_millis(round_trip_ms);
            for (old_bytes, gap) in
                [(bytes, Duration::ZERO), (1, Duration::ZERO), (bytes, phase / 3)]
            {
                println!(
                    "{nodes} nodes, {old_bytes} to {bytes} bytes, {round_trip_ms} ms, {gap:?}"
                );
                let took = time_of_rivals(&mut slowed(nodes, round_trip_ms, old_bytes), bytes, gap);
                assert!(took < 3 * nodes as u32 * phase, "{took:?} with phases of {phase:?}");
            }
        }
    }
}

#[test]
fn rivals_that_cannot_hear_each_other_finish_too() {
    let mut world = World { overhears: false, ..slowed(3, 1, 200_000) };
    time_of_rivals(&mut world, 200_000, Duration::ZERO);
}

#[test]
fn rivals_that_write_without_pause_all_get_their_turns() {
    let mut world = slowed(3, 20, 100_000);
    (0..3).for_each(|proposer| write(&mut world, START, proposer, 100_000));
    for _ in 0..200 {
        let answer = world.next_answer().expect("they go on");
        assert_eq!(answer.result.err(), None, "after {:?}", answer.took);
        write(&mut world, answer.at, answer.proposer, 100_000);
    }
}

#[test]
fn the_wait_for_a_crashed_rival_follows_the_speed_of_the_links() {
    let mut world = slowed(3, 1, 300_000);
    let mut now = START;
    for time_per_byte in [SLOW, SLOW / 10, SLOW / 1000] {
        world.wires.time_per_byte = time_per_byte;
        write(&mut world, now, 0, 300_000);
        while world.next_answer().is_some() {}
        now += START;
        let mut rival = world.proposers[1].last_ballot();
        rival.counter += 1000;
        world.proposers[0].overhear(now, "large".try_into().unwrap(), rival, None, &mut Vec::new());
        write(&mut world, now, 0, 300_000);
        let answer = world.next_answer().expect("it is answered");
        assert_eq!(answer.result.err(), None);
        assert!(answer.took < 7 * 300_000 * time_per_byte, "{:?}", answer.took);
        now += START;
    }
}

#[test]
fn a_read_needs_no_write_back_if_the_value_reaches_its_node_meanwhile() {
    let mut world = slowed(3, 1, 300_000);
    let second = Duration::from_secs(1);
    world.wires.busy_until.insert([0, 2], START + 4 * second);
    write(&mut world, START, 0, 300_000);
    let written = world.next_answer().expect("it is answered");
    world.silent = vec![(0, written.at..Duration::MAX)];
    let accepts = world.proposers[2].load().counts.accepts;
    world.ask(written.at, 2, "large", Command::Get);
    let read = world.next_answer().expect("it is answered");
    assert_eq!(
        read.result.unwrap().after.modified_index,
        written.result.unwrap().after.modified_index
    );
    assert_eq!(world.proposers[2].load().counts.accepts, accepts);
}

#[test]
fn a_read_waits_for_the_large_reply_that_agrees_with_its_node() {
    let mut world = slowed(3, 20, 1);
    world.silent = vec![(2, START..2 * START)];
    write(&mut world, START, 0, 300_000);
    world.next_answer().expect("it is answered").result.expect("it is done");
    let accepts = world.proposers[1].load().counts.accepts;
    world.ask(2 * START, 1, "large", Command::Get);
    world.next_answer().expect("it is answered").result.expect("it is done");
    assert_eq!(world.proposers[1].load().counts.accepts, accepts, "it has written back");
}

#[test]
fn a_proposer_whose_promises_are_lost_stops_preparing_until_it_can_read() {
    let mut world = slowed(3, 1, 300_000);
    world.silent = vec![(0, START..2 * START), (2, START..2 * START)];
    let ballots = [0, 1, 2].map(|turn| {
        write(&mut world, START + turn * START / 4, 1, 300_000);
        world.next_answer().expect("it is answered").result.expect_err("there is no quorum");
        world.proposers[1].last_ballot()
    });
    assert_eq!(ballots[1], ballots[2], "it goes on taking the key from its rivals");
    write(&mut world, 2 * START, 1, 300_000);
    world.next_answer().expect("it is answered").result.expect("it is done");
}
