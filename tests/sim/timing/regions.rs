//! Proposers in several regions that all use one key.

use std::time::Duration;

use caspaxos::{Ballot, Event, Lifetime};
use kv::{Command, Compare, Key, Verdict};

use super::{Happening, ONE_MACHINE, TimedAnswer, World};
use crate::bugs::Bug;

const SECOND: Duration = Duration::from_secs(1);
const END: Duration = Duration::from_secs(20);

/// The round trip between each pair of nodes, in milliseconds.
type RoundTrips = Vec<Vec<u64>>;

/// The round trips of the paper's three regions (section 3.2), with these nodes in them.
fn in_the_papers_regions(regions: &[usize]) -> RoundTrips {
    const ROUND_TRIPS: [[u64; 3]; 3] = [[1, 22, 170], [22, 1, 190], [170, 190, 1]];
    let row = |from: &usize| Vec::from_iter(regions.iter().map(|to| ROUND_TRIPS[*from][*to]));
    regions.iter().map(row).collect()
}

fn all_apart(nodes: usize, round_trip_ms: u64) -> RoundTrips {
    vec![vec![round_trip_ms; nodes]; nodes]
}

/// The last `distant` nodes share a site that is this far from the site of the others.
fn on_two_sites(nodes: usize, distant: usize, round_trip_ms: u64) -> RoundTrips {
    let is_distant = |node| node >= nodes - distant;
    let between = |from, to| if is_distant(from) == is_distant(to) { 1 } else { round_trip_ms };
    (0..nodes).map(|from| (0..nodes).map(|to| between(from, to)).collect()).collect()
}

fn world_with(round_trips: &RoundTrips) -> World {
    let nodes = round_trips.len();
    World { round_trips_ms: round_trips.clone(), ..World::new(nodes, nodes, ONE_MACHINE) }
}

/// What the clients of the last node do. All other clients increment the key.
#[derive(Clone, Copy, PartialEq, Debug)]
enum Work {
    Increments,
    Reads,
    /// A read, and then a compare-and-swap.
    Swaps,
}

#[derive(Clone, Copy, Debug)]
struct Load {
    clients_per_node: usize,
    last_node: Work,
    /// Whether the first two nodes each use 200,000 ballots a second on other keys.
    is_busy: bool,
}

const ONE_WRITER_EACH: Load =
    Load { clients_per_node: 1, last_node: Work::Increments, is_busy: false };

/// What the clients of one node got.
#[derive(Clone, Default, Debug)]
struct Service {
    answers: u32,
    errors: u32,
    last_at: Duration,
    /// The longest time between two answers, or from the last one to the end.
    longest_gap: Duration,
}

fn hot() -> Key {
    Key::try_from("hot").unwrap()
}

/// Raises a node's ballot counter by 2,000, which the others overhear as they would its writes.
fn use_ballots(world: &mut World, now: Duration, node: usize) {
    let last = world.proposers[node].last_ballot();
    let by = Ballot { counter: last.counter + 2_000, ..last };
    for listener in 0..world.proposers.len() {
        let heard = Event::Preempted { key: Key::try_from("other").unwrap(), by };
        let at = now + world.way(node, listener);
        world.schedule(at, listener, Happening::At(heard));
    }
}

fn next_command(work: Work, answer: &TimedAnswer) -> Command {
    match (work, &answer.result) {
        (Work::Increments, _) => Command::Add(1),
        (Work::Swaps, Ok(read)) if read.verdict == Verdict::Done && read.before == read.after => {
            let unchanged = Compare { value: None, index: Some(read.after.modified_index) };
            Command::CompareAndSwap(unchanged, "0".into())
        }
        (Work::Reads | Work::Swaps, _) => Command::Get,
    }
}

/// Every client sends its next command as soon as it has an answer.
fn serve(round_trips: &RoundTrips, load: Load) -> Vec<Service> {
    let (mut world, nodes) = (world_with(round_trips), round_trips.len());
    for client in 0..nodes * load.clients_per_node {
        world.ask(Duration::ZERO, client % nodes, "hot", Command::Add(1));
    }
    let (mut services, mut busy_at) = (vec![Service::default(); nodes], Duration::ZERO);
    while let Some(now) = world.step().filter(|now| *now < END) {
        if load.is_busy && now >= busy_at {
            (0..2).for_each(|node| use_ballots(&mut world, now, node));
            busy_at = now + SECOND / 100;
            world.schedule(busy_at, 0, Happening::Nothing);
        }
        while let Some(answer) = world.answers.pop_front() {
            let service = &mut services[answer.proposer];
            service.answers += 1;
            service.errors += u32::from(answer.result.is_err());
            if service.last_at > Duration::ZERO {
                service.longest_gap = service.longest_gap.max(now - service.last_at);
            }
            service.last_at = now;
            let work = if answer.proposer == nodes - 1 { load.last_node } else { Work::Increments };
            let at = now + world.draw(100..2_000);
            world.ask(at, answer.proposer, "hot", next_command(work, &answer));
        }
    }
    for service in &mut services {
        service.longest_gap = service.longest_gap.max(END - service.last_at);
    }
    services
}

/// Whether no command fails, and no node goes without an answer for longer than `limit`.
fn all_are_served(round_trips: &RoundTrips, load: Load, limit: Duration) -> bool {
    let services = serve(round_trips, load);
    let summary = |it: &Service| format!("{}-{} {:.2?}", it.answers, it.errors, it.longest_gap);
    let summaries = Vec::from_iter(services.iter().map(summary)).join(", ");
    let is_served = services.iter().all(|it| it.errors == 0 && it.longest_gap <= limit);
    println!("{is_served} {:?} {load:?}: {summaries}", round_trips[0]);
    is_served
}

fn assert_served_under_every_load(clusters: &[(RoundTrips, Duration)]) {
    let mut failures = 0;
    for (round_trips, limit) in clusters {
        for last_node in [Work::Increments, Work::Reads, Work::Swaps] {
            for (clients_per_node, is_busy) in [(1, false), (8, false), (1, true), (8, true)] {
                let load = Load { clients_per_node, last_node, is_busy };
                failures += u32::from(!all_are_served(round_trips, load, *limit));
            }
        }
    }
    assert_eq!(failures, 0, "see the lines above that begin with false");
}

#[test]
fn each_of_the_papers_regions_is_served_every_second() {
    let placements: [&[usize]; 3] = [&[0, 1, 2], &[2, 1, 0], &[0, 0, 1, 1, 2]];
    assert_served_under_every_load(&placements.map(|it| (in_the_papers_regions(it), SECOND)));
}

/// A turn takes two round trips, and overlaps the turn before by less than one.
fn two_round_trips_each(nodes: usize, round_trip_ms: u64) -> Duration {
    SECOND.max(Duration::from_millis(round_trip_ms) * 2 * nodes as u32)
}

#[test]
fn nodes_that_are_all_far_apart_take_turns() {
    let clusters = [3, 5].into_iter().flat_map(|nodes| {
        [10, 30, 80, 250, 500].map(|ms| (all_apart(nodes, ms), two_round_trips_each(nodes, ms)))
    });
    assert_served_under_every_load(&Vec::from_iter(clusters));
}

#[test]
fn a_distant_minority_gets_its_turns() {
    let clusters = [(3, 1), (5, 2)].into_iter().flat_map(|(nodes, distant)| {
        // A distant node may also lose a read and a prepare before its ticket has been heard.
        let limit = move |ms| two_round_trips_each(distant + 2, ms);
        [60, 500].map(|ms| (on_two_sites(nodes, distant, ms), limit(ms)))
    });
    assert_served_under_every_load(&Vec::from_iter(clusters));
}

#[test]
fn two_nodes_in_the_papers_distant_region_take_turns() {
    let cluster = (in_the_papers_regions(&[0, 0, 1, 2, 2]), two_round_trips_each(4, 170));
    assert_served_under_every_load(&[cluster]);
}

#[test]
fn finds_proposers_that_wait_for_each_other() {
    let _planted = Bug::WaitsForLaterTickets.plant();
    assert!(!all_are_served(&in_the_papers_regions(&[0, 1, 2]), ONE_WRITER_EACH, SECOND));
}

/// The paper's regions after all have incremented the key for a while. The distant node has just
/// taken a ticket and has stopped, and the other clients have had their answers. Returns the time.
fn with_a_dead_rival() -> (World, Duration) {
    let mut world = world_with(&in_the_papers_regions(&[0, 1, 2]));
    (0..3).for_each(|node| world.ask(Duration::ZERO, node, "hot", Command::Add(1)));
    loop {
        let answer = world.next_answer().expect("they go on");
        world.ask(answer.at, answer.proposer, "hot", Command::Add(1));
        if answer.proposer == 2 && answer.at > 3 * SECOND {
            let dies_at = answer.at + SECOND / 1000;
            world.run_until(dies_at);
            world.stop(2, dies_at);
            return (world, dies_at);
        }
    }
}

#[test]
fn a_dead_rival_costs_one_short_wait_on_its_key() {
    let (mut world, died_at) = with_a_dead_rival();
    let mut long_waits = [const { Vec::new() }; 2];
    while let Some(answer) = world.next_answer().filter(|it| it.at < died_at + 10 * SECOND) {
        answer.result.expect("it is done");
        // The first answers may have waited for the rival's last turn.
        if answer.took > SECOND / 2 && answer.at > died_at + SECOND / 4 {
            long_waits[answer.proposer].push(answer.took);
        }
        world.ask(answer.at.max(died_at), answer.proposer, "hot", Command::Add(1));
    }
    let is_one_short_wait = |waits: &Vec<Duration>| waits.len() == 1 && waits[0] < SECOND;
    assert!(long_waits.iter().all(is_one_short_wait), "{long_waits:?}");
}

/// A moment at which the first node's clients wait for the dead rival.
fn while_waiting_for_a_dead_rival() -> (World, Duration) {
    let (mut world, died_at) = with_a_dead_rival();
    let now = died_at + SECOND / 4;
    world.run_until(now);
    world.answers.clear();
    world.ask(now, 0, "hot", Command::Add(1));
    (world, now + SECOND / 100)
}

/// The round trip of the nearby regions, twice, with time for the disks.
const TWO_PHASES: Duration = Duration::from_millis(55);

#[test]
fn a_dead_rival_costs_nothing_on_other_keys() {
    let (mut world, now) = while_waiting_for_a_dead_rival();
    world.ask(now, 0, "other", Command::Set("other".into()));
    let answer = world.next_answer().expect("it is answered");
    assert_eq!(answer.result.unwrap().after.value, Some("other".into()));
    assert!(answer.took < TWO_PHASES, "{:?}", answer.took);
}

#[test]
fn a_renewal_does_not_wait_in_line() {
    let (mut world, now) = while_waiting_for_a_dead_rival();
    let renewal = world.submission(now, "hot", Command::Update("".into()));
    world.schedule(now, 0, Happening::Timed(renewal, Lifetime::Refresh(END)));
    let answer = world.next_answer().expect("it is answered");
    answer.result.expect("it is done");
    assert!(answer.at < now + TWO_PHASES, "{:?}", answer.at - now);
    assert_eq!(world.proposers[0].load().commands, 0, "the renewal is among the answered");
}

#[test]
fn an_expiry_does_not_wait_in_line() {
    let mut world = world_with(&in_the_papers_regions(&[0, 1, 2]));
    world.proposers[0].observe(Default::default());
    world.increment(Duration::ZERO, 0, Lifetime::Ttl(SECOND));
    let created = world.next_answer().expect("it is answered");
    let ticket = Ballot { counter: 3, proposer: "p3".parse().unwrap(), ..Ballot::ZERO };
    let heard = Event::Preempted { key: hot(), by: ticket };
    world.schedule(SECOND * 9 / 10, 0, Happening::At(heard));
    while world.proposers[0].ttl_counts().1 == 0 {
        let now = world.step().expect("the key expires");
        assert!(now < created.at + SECOND + TWO_PHASES, "it is late");
    }
}

#[test]
fn a_distant_holder_renews_a_lock_that_nearby_nodes_keep_trying() {
    let mut world = world_with(&in_the_papers_regions(&[0, 1, 2]));
    world.increment(Duration::ZERO, 2, Lifetime::Ttl(END));
    let mut answer = world.next_answer().expect("it is answered");
    (0..2).for_each(|node| world.ask(answer.at, node, "hot", Command::Create("mine".into())));
    let mut renewals = 0;
    while answer.at < END {
        assert!(answer.result.is_ok() && answer.took < SECOND * 3 / 2, "{:?}", answer.took);
        if answer.proposer == 2 {
            renewals += 1;
            let renewal = world.submission(answer.at + SECOND, "hot", Command::Update("".into()));
            let renewal = Happening::Timed(renewal, Lifetime::Refresh(END));
            world.schedule(answer.at + SECOND, 2, renewal);
        } else {
            world.ask(answer.at, answer.proposer, "hot", Command::Create("mine".into()));
        }
        answer = world.next_answer().expect("they go on");
    }
    assert!(renewals >= 10, "{renewals}");
}

/// How long a nearby write takes just after the distant node has had its turn and gone idle. That
/// node then has a cached promise, which it may never use.
fn write_after_a_finished_rival() -> Duration {
    let mut world = world_with(&in_the_papers_regions(&[0, 1, 2]));
    (0..3).for_each(|node| world.ask(Duration::ZERO, node, "hot", Command::Add(1)));
    let mut now = Duration::ZERO;
    while let Some(answer) = world.next_answer() {
        now = answer.at;
        if now < 3 * SECOND {
            world.ask(now, answer.proposer, "hot", Command::Add(1));
        } else if world.asked.is_empty() {
            break;
        }
    }
    world.ask(now, 2, "hot", Command::Add(1));
    let finished = world.next_answer().expect("it is answered");
    world.ask(finished.at, 0, "hot", Command::Add(1));
    let answer = world.next_answer().expect("it is answered");
    answer.result.expect("it is done");
    answer.took
}

#[test]
fn a_rival_that_has_finished_costs_nothing() {
    assert!(write_after_a_finished_rival() < TWO_PHASES);
}

#[test]
fn finds_a_wait_for_a_cached_promise() {
    let _planted = Bug::WaitsForCachedPromise.plant();
    assert!(write_after_a_finished_rival() > SECOND / 2);
}

#[test]
fn a_rival_that_never_uses_its_ticket_is_ignored_for_a_while() {
    let mut world = world_with(&in_the_papers_regions(&[0, 1, 2]));
    let ticket = Ballot { counter: 3, proposer: "p3".parse().unwrap(), ..Ballot::ZERO };
    for repeat in 0..200 {
        let heard = Event::Preempted { key: hot(), by: ticket };
        world.schedule(SECOND / 10 * repeat, 0, Happening::At(heard));
    }
    world.ask(SECOND / 20, 0, "hot", Command::Add(1));
    let mut long_waits = Vec::new();
    while let Some(answer) = world.next_answer().filter(|it| it.at < END) {
        answer.result.expect("it is done");
        long_waits.extend((answer.took > TWO_PHASES).then_some(answer.took.as_secs()));
        world.ask(answer.at, 0, "hot", Command::Add(1));
    }
    assert_eq!(long_waits, [2, 2], "it gets a second chance after ten seconds");
}

#[test]
fn a_rival_that_gets_no_replies_takes_no_turns() {
    let mut world = world_with(&in_the_papers_regions(&[0, 1, 2]));
    world.loses_replies = Some(2);
    (0..3).for_each(|node| world.ask(Duration::ZERO, node, "hot", Command::Add(1)));
    while let Some(answer) = world.next_answer().filter(|it| it.at < END) {
        if answer.proposer != 2 && answer.at > 3 * SECOND {
            assert!(answer.result.is_ok() && answer.took < SECOND / 2, "{:?}", answer.took);
        }
        world.ask(answer.at, answer.proposer, "hot", Command::Add(1));
    }
}
