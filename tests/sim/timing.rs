//! Proposers on virtual time, where messages and disks take as long as they do:
//! who works on the same keys gets its turn, and an outage leaves nothing behind.

mod large_values;
mod regions;

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::time::Duration;

use caspaxos::{
    AcceptorId, Call, CommandId, Configuration, Effect, Epoch, Event, Failure, Lifetime,
    MemoryAcceptor, ObserverSettings, Proposer, RegisterRequest, Request, Settings, Token,
};
use identity::{ClusterId, FeatureLevel, Nonce, Raise};
use kv::{Command, Key, Outcome};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

const CLIENTS_WAIT: Duration = Duration::from_secs(3);

/// How long things take, each drawn from a range of microseconds.
#[derive(Clone, Debug)]
struct Times {
    /// A message to the acceptor of the same node, or its reply.
    near: Range<u64>,
    /// A message to another node, or its reply.
    far: Range<u64>,
    /// A request to be served, until its reply leaves.
    serving: Range<u64>,
    /// How long a message that may wait for others does.
    waiting: Duration,
}

enum Happening {
    At(Event),
    Timed(Event, Lifetime),
    Request {
        acceptor: usize,
        token: Token,
        call: Call,
    },
    /// Only makes the time pass.
    Nothing,
}

/// What a client was answered, and when.
struct TimedAnswer {
    at: Duration,
    took: Duration,
    proposer: usize,
    result: Result<Outcome, Failure>,
}

/// Nodes with an acceptor each, and some of them with a proposer.
struct World {
    proposers: Vec<Proposer>,
    acceptors: Vec<(AcceptorId, MemoryAcceptor)>,
    /// What happens, on account of which proposer, by time and a number.
    queue: BTreeMap<(Duration, u64), (usize, Happening)>,
    scheduled: u64,
    times: Times,
    random: SmallRng,
    /// Acceptors that hear nothing for a while.
    silent: Vec<(usize, Range<Duration>)>,
    /// When each command was asked.
    asked: BTreeMap<CommandId, Duration>,
    answers: VecDeque<TimedAnswer>,
    wires: large_values::Wires,
    /// Whether proposers hear what others ask of the acceptor on their node.
    overhears: bool,
    /// The round trips between the nodes, which add to `times`. It is empty on one site.
    round_trips_ms: Vec<Vec<u64>>,
    /// A proposer that handles no more events.
    stopped: Option<usize>,
    /// A proposer whose calls to other nodes are served, but time out.
    loses_replies: Option<usize>,
}

impl World {
    fn new(proposers: usize, nodes: usize, times: Times) -> World {
        let ids = (1..=nodes).map(|i| AcceptorId::from(format!("a{i}").as_str()));
        let ids: Vec<AcceptorId> = ids.collect();
        let quorum = nodes / 2 + 1;
        let configuration = Configuration::uniform(Epoch(1), &ids, quorum, quorum);
        let upgrade = configuration.step_to_raise(Raise::FeatureLevel(FeatureLevel::NEWEST));
        let configuration = configuration.after(upgrade.unwrap()).unwrap();
        let cluster = ClusterId::new(7).expect("not zero");
        let proposer = |i: usize| {
            let id = format!("p{}", i + 1).parse().unwrap();
            let settings = Settings { nearest: Some(ids[i].clone()), ..Settings::default() };
            Proposer::new(id, Some(cluster), configuration.clone(), settings, i as u64)
        };
        let store = |_| MemoryAcceptor::of_founder(Nonce(1), cluster, configuration.clone());
        World {
            proposers: (0..proposers).map(proposer).collect(),
            acceptors: ids.iter().cloned().zip((0..nodes).map(store)).collect(),
            queue: BTreeMap::new(),
            scheduled: 0,
            times,
            random: SmallRng::seed_from_u64(1),
            silent: Vec::new(),
            asked: BTreeMap::new(),
            answers: VecDeque::new(),
            wires: large_values::Wires::default(),
            overhears: true,
            round_trips_ms: Vec::new(),
            stopped: None,
            loses_replies: None,
        }
    }

    /// A client asks for something at a time.
    fn ask(&mut self, at: Duration, proposer: usize, key: &str, command: Command) {
        let event = self.submission(at, key, command);
        self.schedule(at, proposer, Happening::At(event));
    }

    fn increment(&mut self, at: Duration, proposer: usize, lifetime: Lifetime) {
        let event = self.submission(at, "hot", Command::Add(1));
        self.schedule(at, proposer, Happening::Timed(event, lifetime));
    }

    fn submission(&mut self, at: Duration, key: &str, command: Command) -> Event {
        let (id, key) = (self.scheduled, Key::try_from(key).unwrap());
        self.asked.insert(id, at);
        Event::Submitted { id, key, submission: command.into(), deadline: at + CLIENTS_WAIT }
    }

    /// Crashes a node. The messages that it has sent still arrive.
    fn stop(&mut self, node: usize, now: Duration) {
        self.stopped = Some(node);
        self.silent.push((node, now..Duration::MAX));
    }

    fn run_until(&mut self, end: Duration) {
        self.schedule(end, 0, Happening::Nothing);
        while self.step().is_some_and(|now| now < end) {}
    }

    /// Goes on until a client is answered.
    fn next_answer(&mut self) -> Option<TimedAnswer> {
        while self.answers.is_empty() {
            self.step()?;
        }
        self.answers.pop_front()
    }

    /// Lets the next thing happen, and tells when that was.
    fn step(&mut self) -> Option<Duration> {
        let ((now, _), (proposer, happening)) = self.queue.pop_first()?;
        match happening {
            Happening::Nothing => {}
            Happening::At(_) | Happening::Timed(..) if self.stopped == Some(proposer) => {}
            Happening::At(event) => {
                if let Event::TimerFired { token } = &event {
                    let busy = self.wires.transferring(now, proposer);
                    let busy = Vec::from_iter(busy.map(|it| self.acceptors[it].0.clone()));
                    self.proposers[proposer].prolong(now, token, &busy);
                    self.proposers[proposer].prolong_wait(now, token);
                }
                let mut effects = Vec::new();
                self.proposers[proposer].handle(now, event, &mut effects);
                effects.into_iter().for_each(|effect| self.perform(now, proposer, effect));
            }
            Happening::Timed(event, lifetime) => {
                let mut effects = Vec::new();
                self.proposers[proposer].handle_with(now, event, lifetime, None, &mut effects);
                effects.into_iter().for_each(|effect| self.perform(now, proposer, effect));
            }
            Happening::Request { acceptor, token, call } => {
                self.tell_neighbour(now, proposer, acceptor, &call);
                let after = self.draw(self.times.serving.clone()) + self.way(proposer, acceptor);
                let (from, store) = &mut self.acceptors[acceptor];
                let Ok(served) = store.serve(&call);
                let bytes = served.reply.size_bytes();
                let at = self.wires.carry(now + after, proposer, [acceptor, proposer], bytes);
                let is_lost = self.loses_replies == Some(proposer) && acceptor != proposer;
                let at = if is_lost { at + Duration::from_secs(1) } else { at };
                let reply = (!is_lost).then_some(served.reply);
                let event = Event::Replied { token, from: from.clone(), reply };
                self.schedule(at, proposer, Happening::At(event));
            }
        }
        Some(now)
    }

    /// The proposer on an acceptor's node hears what others ask it for.
    fn tell_neighbour(&mut self, now: Duration, requester: usize, acceptor: usize, call: &Call) {
        let Some((key, by)) = call.request.promise().filter(|_| requester != acceptor) else {
            return;
        };
        let overhears = self.overhears && self.stopped != Some(acceptor);
        if let Some(neighbour) = self.proposers.get_mut(acceptor).filter(|_| overhears) {
            let bytes = match &call.request {
                Request::Register(_, RegisterRequest::Accept { value, .. }) => {
                    Some(value.size_bytes())
                }
                _ => None,
            };
            let mut effects = Vec::new();
            neighbour.overhear(now, key.clone(), by, bytes, &mut effects);
            effects.into_iter().for_each(|effect| self.perform(now, acceptor, effect));
        }
    }

    fn schedule(&mut self, at: Duration, proposer: usize, happening: Happening) {
        self.scheduled += 1;
        self.queue.insert((at, self.scheduled), (proposer, happening));
    }

    fn draw(&mut self, microseconds: Range<u64>) -> Duration {
        Duration::from_micros(self.random.random_range(microseconds))
    }

    fn way(&mut self, proposer: usize, acceptor: usize) -> Duration {
        let Times { near, far, .. } = self.times.clone();
        let on_site = self.draw(if proposer == acceptor { near } else { far });
        match self.round_trips_ms.get(proposer).filter(|_| proposer != acceptor) {
            Some(row) => on_site + self.draw(500 * row[acceptor]..510 * row[acceptor]),
            None => on_site,
        }
    }

    fn perform(&mut self, now: Duration, proposer: usize, effect: Effect) {
        match effect {
            Effect::SetTimer { token, after } => {
                self.schedule(now + after, proposer, Happening::At(Event::TimerFired { token }));
            }
            Effect::Answer { id, result } => {
                let took = now - self.asked.remove(&id).expect("it was asked");
                self.answers.push_back(TimedAnswer { at: now, took, proposer, result });
            }
            Effect::Send { to, token, call, may_wait } => {
                let acceptor = self.acceptors.iter().position(|(id, _)| *id == to).unwrap();
                let is_silent =
                    |(id, time): &(usize, Range<Duration>)| *id == acceptor && time.contains(&now);
                if !self.silent.iter().any(is_silent) {
                    let waiting = if may_wait { self.times.waiting } else { Duration::ZERO };
                    let at = now + waiting + self.way(proposer, acceptor);
                    let bytes = call.request.size_bytes();
                    let at = self.wires.carry(at, proposer, [proposer, acceptor], bytes);
                    self.schedule(at, proposer, Happening::Request { acceptor, token, call });
                }
            }
            other => panic!("nobody has asked for {other:?}"),
        }
    }
}

/// So many clients work at each proposer for 20 s, each with one command at a time.
/// All must be served, none much later than the others.
fn assert_all_are_served(nodes: usize, keys: u32, clients: usize, times: Times, longest: Duration) {
    let name = format!("{nodes} nodes, {keys} keys, {clients} clients each, {times:?}");
    let end = Duration::from_secs(20);
    let mut world = World::new(nodes, nodes, times);
    let ask = |world: &mut World, at, proposer| {
        let key = format!("k{}", world.random.random_range(0..keys));
        let is_read = world.random.random_ratio(2, 5);
        world.ask(at, proposer, &key, if is_read { Command::Get } else { Command::Add(1) });
    };
    for proposer in 0..nodes {
        (0..clients).for_each(|_| ask(&mut world, Duration::ZERO, proposer));
    }
    let mut waits = vec![Vec::new(); nodes];
    while let Some(answer) = world.next_answer().filter(|answer| answer.at < end) {
        assert!(answer.result.is_ok(), "{name}: {:?}", answer.result);
        waits[answer.proposer].push(answer.took);
        // The way to the client and back.
        let pause = world.draw(world.times.serving.clone());
        ask(&mut world, answer.at + pause, answer.proposer);
    }
    let phases: u64 = world.proposers.iter().map(|it| it.load().counts.phases).sum();
    let done: usize = waits.iter().map(Vec::len).sum();
    println!("{name}\n  {done} done, in {:.3} phases each", phases as f64 / done as f64);
    for (proposer, waits) in (1..).zip(&mut waits) {
        waits.sort_unstable();
        let (count, at) = (waits.len(), |part: f64| waits[(waits.len() as f64 * part) as usize]);
        let (median, late, worst) = (at(0.5), at(0.99), waits[count - 1]);
        println!("  p{proposer}: {count} done, p50 {median:.1?}, p99 {late:.1?}, max {worst:.1?}");
        assert!(worst < longest, "{name}: {worst:?} is longer than {longest:?}");
    }
}

const ONE_MACHINE: Times =
    Times { near: 20..60, far: 150..400, serving: 200..600, waiting: Duration::from_millis(3) };

#[test]
fn proposers_on_one_machine_get_their_turns() {
    assert_all_are_served(3, 6, 2, ONE_MACHINE, Duration::from_millis(150));
}

#[test]
fn proposers_that_share_one_key_get_their_turns() {
    assert_all_are_served(3, 1, 4, ONE_MACHINE, Duration::from_millis(150));
}

#[test]
fn proposers_on_separate_keys_do_not_wait() {
    assert_all_are_served(3, 100_000, 2, ONE_MACHINE, Duration::from_millis(30));
}

#[test]
fn five_proposers_get_their_turns() {
    assert_all_are_served(5, 6, 4, ONE_MACHINE, Duration::from_millis(300));
}

#[test]
fn proposers_in_different_towns_get_their_turns() {
    let times = Times { far: 4_000..12_000, ..ONE_MACHINE };
    assert_all_are_served(3, 6, 4, times, Duration::from_millis(1000));
}

/// How many increments of one key these proposers commit in a second, with 16 clients each.
fn increments_through(proposers: usize) -> (World, u64) {
    let (mut world, mut done) = (World::new(proposers, 3, ONE_MACHINE), 0);
    (0..16 * proposers).for_each(|i| world.increment(Duration::ZERO, i / 16, Lifetime::Permanent));
    while let Some(answer) = world.next_answer().filter(|it| it.at < Duration::from_secs(1)) {
        answer.result.expect("it is done");
        done += 1;
        let pause = world.draw(100..400);
        world.increment(answer.at + pause, answer.proposer, Lifetime::Permanent);
    }
    (world, done)
}

#[test]
fn proposers_on_a_hot_key_win_most_of_their_rounds() {
    let ((_, alone), (world, together)) = (increments_through(1), increments_through(3));
    let phases: u64 = world.proposers.iter().map(|it| it.load().counts.phases).sum();
    println!("{alone} through one proposer, {together} through three in {phases} phases");
    for counts in world.proposers.iter().map(|proposer| proposer.load().counts) {
        assert!(counts.accepts > 3 * counts.given_up, "{counts:?}");
    }
    assert!(together > alone, "{together} through three proposers, {alone} through one");
}

/// Increments a key through three proposers until it has expired, and returns how late that was.
/// The proposer that set the TTL may be one that expires nothing, as if it had crashed.
fn lateness_of_a_hot_counter(ttl: Duration, has_its_writer: bool) -> Duration {
    let mut world = World::new(3, 3, ONE_MACHINE);
    for proposer in &mut world.proposers[usize::from(!has_its_writer)..] {
        proposer.observe(ObserverSettings::default());
    }
    world.increment(Duration::ZERO, 0, Lifetime::Ttl(ttl));
    let created = world.next_answer().expect("it is answered");
    (0..6).for_each(|client| world.increment(created.at, client % 3, Lifetime::Keep));
    loop {
        let TimedAnswer { at, proposer, result, .. } = world.next_answer().expect("they go on");
        if !result.expect("it is done").before.is_live() {
            return at.checked_sub(ttl).expect("it does not expire early");
        }
        assert!(at < 2 * ttl + CLIENTS_WAIT, "it does not expire");
        world.increment(at, proposer, Lifetime::Keep);
    }
}

#[test]
fn a_counter_that_is_incremented_without_pause_expires_on_time() {
    let ms = Duration::from_millis;
    for (ttl, has_its_writer, limit) in [(100, true, 25), (1000, true, 25), (500, false, 450)] {
        let lateness = lateness_of_a_hot_counter(ms(ttl), has_its_writer);
        assert!(lateness < ms(limit), "{ttl} ms, writer {has_its_writer}: {lateness:?} late");
    }
}

/// A round trip takes so long, whichever acceptor it leads to.
fn round_trip_of(milliseconds: u64) -> Times {
    let way = 500 * milliseconds..500 * milliseconds + 1;
    Times { near: way.clone(), far: way, serving: 0..1, waiting: Duration::ZERO }
}

/// 100 commands a second on one key, whoever is answered, and no acceptor for 4 s.
/// Commands that expire while a round has them in hand must not end the round for the
/// others.
#[test]
fn a_hot_key_recovers_from_an_outage() {
    let second = Duration::from_secs;
    let mut world = World::new(1, 3, round_trip_of(25));
    world.silent = (0..3).map(|acceptor| (acceptor, second(5)..second(9))).collect();
    (0..3000).for_each(|i| world.ask(Duration::from_millis(10) * i, 0, "hot", Command::Add(1)));
    let (mut done, mut failed) = (vec![0; 34], vec![0; 34]);
    while let Some(TimedAnswer { at, result, .. }) = world.next_answer() {
        let counts = if result.is_ok() { &mut done } else { &mut failed };
        counts[at.as_secs() as usize] += 1;
    }
    println!("done a second   {done:?}\nfailed a second {failed:?}");
    assert_eq!(done.iter().chain(&failed).sum::<u32>(), 3000, "each is answered");
    assert!(failed[5..13].iter().sum::<u32>() > 0, "there was an outage");
    assert!(done[4] >= 90, "it works before: {done:?}");
    assert!(done[15..29].iter().all(|done| *done >= 90), "it works after: {done:?}");
}

/// What was waited for a silent acceptor is no round trip: it would make the
/// proposer wait longer for the next one, and so on.
#[test]
fn a_silent_acceptor_does_not_lengthen_the_round_trip() {
    let round_trip = Duration::from_millis(10);
    let mut world = World::new(1, 3, round_trip_of(10));
    let mut now = Duration::ZERO;
    // Writes keys at once, and tells how long they took.
    let mut write = |world: &mut World, keys: Range<u32>| {
        let (began, count) = (now, keys.len());
        keys.for_each(|key| world.ask(began, 0, &format!("k{key}"), Command::Set("v".into())));
        for _ in 0..count {
            let answer = world.next_answer().expect("each is answered");
            answer.result.expect("it is done");
            now = answer.at;
        }
        now - began
    };
    for key in 0..50 {
        write(&mut world, key..key + 1);
    }
    let before = world.proposers[0].load().round_trip;
    world.silent = vec![(1, Duration::ZERO..Duration::MAX)];
    let took = write(&mut world, 100..112);
    let after = world.proposers[0].load().round_trip;
    assert!(took <= 8 * round_trip, "{took:?}");
    assert!(after <= before + Duration::from_millis(1), "{before:?} became {after:?}");
}

/// A microsecond for each byte, before it is sent as when it is.
#[test]
fn a_round_has_time_for_the_value_that_waits_for_it() {
    let end_of_the_first_round = |bytes: usize| {
        let mut world = World::new(1, 3, ONE_MACHINE);
        world.silent = (0..3).map(|acceptor| (acceptor, Duration::ZERO..Duration::MAX)).collect();
        world.ask(Duration::ZERO, 0, "k", Command::Set(vec![b'5'; bytes].into()));
        loop {
            let now = world.step().expect("it tries again");
            if world.proposers[0].last_ballot().counter > 1 {
                return now;
            }
        }
    };
    let (small, large) = (end_of_the_first_round(1), end_of_the_first_round(1 << 20));
    assert_eq!(large - small, Duration::from_micros((1 << 20) - 1));
}
