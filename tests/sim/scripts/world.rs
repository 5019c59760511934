//! The proposers and acceptors of a script, and the messages between them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use caspaxos::{
    AcceptorId, Ballot, Call, Configuration, Effect, Epoch, Event, Fence, Membership,
    MemoryAcceptor, MemoryRegisters, Proposer, RegisterRequest, RegisterValue, Reply, Request,
    Settings, Token,
};
use identity::{ClusterId, Nonce};
use kv::Record;

use super::messages::{Content, Message, Route};
use super::words;

const OURS: Option<ClusterId> = ClusterId::new(7);
const OTHER: Option<ClusterId> = ClusterId::new(8);

/// How long clients and operators wait for an answer.
const TIMEOUT: Duration = Duration::from_secs(10);

struct Node {
    core: Proposer,
    timers: Vec<(Duration, Token)>,
    /// What it keeps on its disk.
    cluster: Option<ClusterId>,
    configuration: Configuration,
    /// The acceptor on its node.
    neighbour: Option<AcceptorId>,
    starts: u64,
}

/// A line of the transcript, or two.
struct Line {
    /// In it `{}` stands for the names.
    text: String,
    names: Vec<String>,
    /// The round that it is of, if it is of one.
    round: Option<u64>,
}

pub struct World {
    now: Duration,
    founding: Configuration,
    proposers: BTreeMap<String, Node>,
    acceptors: BTreeMap<AcceptorId, MemoryAcceptor>,
    copies: BTreeMap<AcceptorId, MemoryAcceptor>,
    /// Those whose disks have no space left.
    full: BTreeSet<AcceptorId>,
    in_flight: VecDeque<Message>,
    /// What people have asked, by the id of the command.
    asked: Vec<String>,
    transcript: Vec<Line>,
}

impl Default for World {
    fn default() -> World {
        World::founded("prepare 2 of a1 a2 a3, accept 2 of a1 a2 a3")
    }
}

impl World {
    fn founded(lists: &str) -> World {
        let step = words::step(Epoch(0), lists);
        let founding = Configuration {
            prepare: step.prepare,
            accept: step.accept,
            ..Configuration::uniform(Epoch::FOUNDING, &[], 0, 0)
        };
        let mut world = World {
            now: Duration::ZERO,
            founding,
            proposers: BTreeMap::new(),
            acceptors: BTreeMap::new(),
            copies: BTreeMap::new(),
            full: BTreeSet::new(),
            in_flight: VecDeque::new(),
            asked: Vec::new(),
            transcript: Vec::new(),
        };
        for id in world.founding.acceptors().cloned().collect::<Vec<_>>() {
            world.start_acceptor(&id, world.new_acceptor(&id, OURS), true);
        }
        world
    }

    /// Runs a command. See the text of [`super`].
    pub fn run(&mut self, line: &str) {
        let words: Vec<&str> = line.split_whitespace().collect();
        match words[..] {
            ["given", ..] => {
                let told = self.transcript.len();
                self.run(line.trim_start_matches("given "));
                self.run("deliver");
                let mut told = self.transcript.split_off(told);
                told.retain(|line| line.text.contains(" answers "));
                self.transcript.extend(told);
            }
            ["age", proposer, index] => {
                (0..4).for_each(|_| self.run(&format!("given {proposer} watermark {index}")));
            }
            ["deliver", ref route @ ..] => self.deliver(&Route::parse(route), false),
            ["refuse", ref route @ ..] => self.deliver(&Route::parse(route), true),
            ["drop", ref route @ ..] => {
                let route = Route::parse(route);
                self.in_flight.retain(|message| !route.has(message));
            }
            ["repeat", ref route @ ..] => {
                let route = Route::parse(route);
                let again = self.in_flight.iter().filter(|message| route.has(message)).cloned();
                let again: Vec<Message> = again.collect();
                self.in_flight.extend(again);
            }
            ["timer", proposer] => self.fire_next_timer(proposer),
            ["wait", time] => self.wait(time),
            ["restart", name] if self.acceptors.contains_key(&name.into()) => {
                let stopped = self.acceptors[&name.into()].clone();
                self.start_acceptor(&name.into(), stopped, false);
            }
            ["restart", name] => {
                let Node { cluster, neighbour, starts, .. } = self.node(name);
                let (cluster, neighbour, starts) = (*cluster, neighbour.clone(), *starts + 1);
                let configuration = self.node(name).configuration.clone();
                self.start(name, cluster, configuration, neighbour, starts);
                self.begin(name);
            }
            ["start", name] => {
                self.start(name, None, self.founding.clone(), None, 0);
                self.begin(name);
            }
            ["place", name, "at", acceptor] => {
                self.start(name, OURS, self.founding.clone(), Some(acceptor.into()), 0);
            }
            ["empty", ref names @ ..] => self.exchange_disks(names, None),
            ["exchange", ref names @ ..] => self.exchange_disks(names, OTHER),
            ["retire", name] => {
                let mut membership = self.new_acceptor(&name.into(), None).membership().clone();
                membership.fence.epoch = Epoch(9);
                let known = Configuration { epoch: Epoch(9), ..self.founding.clone() };
                membership.fence.configuration = Some(known);
                let stored = MemoryAcceptor::new(membership, MemoryRegisters::default());
                self.start_acceptor(&name.into(), stored, false);
            }
            ["fill", ref names @ ..] => self.full.extend(names.iter().map(|name| (*name).into())),
            ["free", ref names @ ..] => self.full.retain(|id| !names.contains(&&*id.0)),
            ["copy", name] => {
                let copy = self.acceptors[&name.into()].clone();
                self.copies.insert(name.into(), copy);
            }
            ["put", "back", name] => {
                let copy = self.copies[&name.into()].clone();
                self.start_acceptor(&name.into(), copy, false);
            }
            ["wake", name] => {
                let copy = self.copies[&name.into()].clone();
                self.acceptors.insert(name.into(), copy);
            }
            ["found", ..] => *self = World::founded(line.trim_start_matches("found ")),
            ["ask", acceptor, "prepare", key, ballot] => {
                let ballot = self.ballot(ballot);
                self.ask(acceptor, key, ballot, RegisterRequest::Prepare { ballot });
            }
            ["ask", acceptor, "accept", key, value, ballot] => {
                let ballot = self.ballot(ballot);
                let text = Some(value.to_string().into());
                let record = Record { value: text, created_index: 1, modified_index: 1 };
                let value = RegisterValue { record, ..RegisterValue::default() };
                let request = RegisterRequest::Accept { ballot, value, next: ballot };
                self.ask(acceptor, key, ballot, request);
            }
            [proposer, ref words @ ..] => self.on_people(proposer, words, line),
            [] => panic!("a command is missing"),
        }
    }

    /// What has come of the commands since this was called last.
    pub fn take_transcript(&mut self) -> String {
        let lines = std::mem::take(&mut self.transcript).into_iter();
        let lines = lines.map(|line| line.text.replace("{}", &line.names.join(" ")));
        let lines: Vec<String> = lines.collect();
        if lines.is_empty() { "nothing".into() } else { lines.join("\n") }
    }

    fn tell(&mut self, text: String) {
        self.transcript.push(Line { text, names: Vec::new(), round: None });
    }

    /// Adds a line about an acceptor. What is the same for several of them, one after the
    /// other in one round, is one line.
    fn tell_of(&mut self, name: String, round: u64, text: String) {
        match self.transcript.last_mut() {
            Some(last) if last.round == Some(round) && last.text == text => last.names.push(name),
            _ => self.transcript.push(Line { text, names: vec![name], round: Some(round) }),
        }
    }

    // ---- proposers ----

    fn start(
        &mut self,
        name: &str,
        cluster: Option<ClusterId>,
        configuration: Configuration,
        neighbour: Option<AcceptorId>,
        starts: u64,
    ) {
        let settings = Settings { nearest: neighbour.clone(), ..Settings::default() };
        let (id, seed) = (name.parse().expect("the name of a proposer"), starts);
        let core = Proposer::new(id, cluster, configuration.clone(), settings, seed);
        let timers = Vec::new();
        let node = Node { core, timers, cluster, configuration, neighbour, starts };
        self.proposers.insert(name.into(), node);
    }

    /// A proposer makes sure of its cluster, as each does when its process begins.
    fn begin(&mut self, name: &str) {
        self.in_flight.retain(|message| message.proposer != name);
        self.node(name).core.confirm_cluster();
        self.give(name, Event::Started);
    }

    /// A proposer; one that was not named yet has been there for a while.
    fn node(&mut self, name: &str) -> &mut Node {
        if !self.proposers.contains_key(name) {
            self.start(name, OURS, self.founding.clone(), None, 0);
        }
        self.proposers.get_mut(name).expect("it was made")
    }

    fn on_people(&mut self, proposer: &str, words: &[&str], line: &str) {
        let (id, deadline) = (self.asked.len() as u64, self.now + TIMEOUT);
        let asked = line.trim_start_matches(proposer).trim();
        // A step is long, and a proposer makes one at a time.
        self.asked.push(if words[0] == "configure" { words[0] } else { asked }.into());
        let event = match words {
            ["mark"] => Event::MarkDue,
            ["configure", ..] => {
                let from = self.node(proposer).core.configuration().epoch;
                let step = words::step(from, asked.trim_start_matches("configure "));
                Event::Reconfigure { id, step, deadline }
            }
            ["watermark", index] => {
                return self.drive(proposer, |core, now, effects| {
                    core.raise_watermark(
                        now,
                        id,
                        words::floor(index),
                        Duration::ZERO,
                        TIMEOUT,
                        effects,
                    );
                });
            }
            ["sweep", key] => {
                return self.drive(proposer, |core, now, effects| {
                    core.sweep(now, id, vec![words::key(key)], TIMEOUT, effects);
                });
            }
            _ => {
                let (key, submission) =
                    words::submission(words).unwrap_or_else(|| panic!("what is {line:?}?"));
                Event::Submitted { id, key, submission, deadline }
            }
        };
        self.give(proposer, event);
    }

    fn give(&mut self, name: &str, event: Event) {
        self.drive(name, |core, now, effects| core.handle(now, event, effects));
    }

    /// Gives an input to a proposer and does what it wants done.
    fn drive(&mut self, name: &str, input: impl FnOnce(&mut Proposer, Duration, &mut Vec<Effect>)) {
        let (now, mut effects) = (self.now, Vec::new());
        input(&mut self.node(name).core, now, &mut effects);
        for effect in effects {
            match &effect {
                Effect::Send { to, token, call, may_wait } => {
                    let shown = if *may_wait { format!("({to})") } else { to.to_string() };
                    let text = format!("{name} -> {{}}: {}", words::request(&call.request));
                    self.tell_of(shown, token.round, text);
                    self.in_flight.push_back(Message {
                        proposer: name.into(),
                        acceptor: to.clone(),
                        token: token.clone(),
                        content: Content::Call(call.clone()),
                    });
                    continue;
                }
                Effect::SetTimer { token, after } => {
                    self.node(name).timers.push((now + *after, token.clone()));
                    continue;
                }
                Effect::Identified(cluster) => self.node(name).cluster = Some(*cluster),
                Effect::Configured(known) => self.node(name).configuration = known.clone(),
                _ => {}
            }
            self.tell(format!("{name} {}", words::effect(&effect, &self.asked)));
        }
    }

    // ---- acceptors ----

    /// An acceptor that has founded a cluster, or is new.
    fn new_acceptor(&self, id: &AcceptorId, cluster: Option<ClusterId>) -> MemoryAcceptor {
        let nonce = id.0.bytes().fold(0, |sum, byte| 256 * sum + u64::from(byte));
        // A replacement disk has another nonce.
        let replaced = self.acceptors.get(id).filter(|old| old.membership().admitted > Epoch(0));
        let nonce = replaced.map_or(nonce, |old| old.membership().nonce.0 + (1 << 32));
        let id = Some(id.clone());
        let mut membership = Membership { cluster, id, ..Membership::new(Nonce(nonce)) };
        if cluster.is_some() {
            let (epoch, configuration) = (Epoch::FOUNDING, Some(self.founding.clone()));
            membership.fence = Fence { epoch, configuration, ..Fence::default() };
        }
        MemoryAcceptor::new(membership, MemoryRegisters::default())
    }

    fn exchange_disks(&mut self, names: &[&str], cluster: Option<ClusterId>) {
        for id in names.iter().map(|name| AcceptorId::from(*name)) {
            self.start_acceptor(&id, self.new_acceptor(&id, cluster), cluster.is_some());
        }
    }

    /// An acceptor begins with what it has stored.
    fn start_acceptor(&mut self, id: &AcceptorId, stored: MemoryAcceptor, is_confirmed: bool) {
        let mut membership = stored.membership().clone();
        let tag = membership.claim().store_version().generation.tag + 1;
        membership.open(tag);
        if is_confirmed {
            membership.confirm(tag);
        }
        let acceptor = MemoryAcceptor::new(membership, stored.registers().clone());
        self.acceptors.insert(id.clone(), acceptor);
    }

    /// Has an acceptor serve a call and write what is to be written.
    fn serve(
        &mut self,
        proposer: &str,
        to: &AcceptorId,
        token: &Token,
        call: &Call,
    ) -> Option<Reply> {
        if !self.acceptors.contains_key(to) {
            self.exchange_disks(&[&to.0], None);
        }
        if self.full.contains(to) && call.request.needs_space() {
            let text = format!("{{}} -> {proposer}: {}", words::reply(&Reply::Full));
            self.tell_of(to.to_string(), token.round, text);
            return Some(Reply::Full);
        }
        let acceptor = self.acceptors.get_mut(to).expect("it was made");
        let before = acceptor.clone();
        let Ok(served) = acceptor.serve(call);
        let written = words::written(&before, acceptor);
        let written = match written.is_empty() {
            true => String::new(),
            false => format!("{{}} wrote {}\n", written.join("; ")),
        };
        if served.is_alarm {
            self.tell(format!("{to} raises an alarm: two values under one ballot"));
            return None;
        }
        let text = format!("{written}{{}} -> {proposer}: {}", words::reply(&served.reply));
        self.tell_of(to.to_string(), token.round, text);
        Some(served.reply)
    }

    /// `3.p2`, of the life that the proposer has now.
    fn ballot(&mut self, text: &str) -> Ballot {
        let (counter, proposer) = text.split_once('.').expect("COUNTER.PROPOSER");
        let counter = counter.parse().expect("a number");
        Ballot { counter, ..self.node(proposer).core.last_ballot() }
    }

    /// Asks an acceptor something as the proposer of a ballot would.
    fn ask(&mut self, acceptor: &str, key: &str, ballot: Ballot, request: RegisterRequest) {
        let proposer = ballot.proposer.to_string();
        let token = Token { key: words::key(key), round: 0 };
        let request = Request::Register(token.key.clone(), request);
        let call = self.node(&proposer).core.caller().call(request);
        self.tell_neighbours(&proposer, &acceptor.into(), &call);
        self.serve(&proposer, &acceptor.into(), &token, &call);
    }

    // ---- messages and time ----

    /// Delivers messages; for each that is refused its proposer learns that no reply
    /// will come.
    fn deliver(&mut self, route: &Route, is_refused: bool) {
        while let Some(next) = self.in_flight.iter().position(|message| route.has(message)) {
            let message = self.in_flight.remove(next).expect("it was found");
            let Message { proposer, acceptor, token, content } = message;
            let reply = match content {
                Content::Reply(reply) => {
                    self.give(&proposer, Event::Replied { token, from: acceptor, reply });
                    continue;
                }
                Content::Call(_) if is_refused => None,
                Content::Call(call) => {
                    self.tell_neighbours(&proposer, &acceptor, &call);
                    self.serve(&proposer, &acceptor, &token, &call)
                }
            };
            let content = Content::Reply(reply);
            self.in_flight.push_back(Message { proposer, acceptor, token, content });
        }
    }

    /// The proposer on the node of an acceptor hears which ballots others ask it for.
    fn tell_neighbours(&mut self, requester: &str, acceptor: &AcceptorId, call: &Call) {
        let Some((key, by)) = call.request.promise() else { return };
        let of_it = |(name, node): &(&String, &Node)| {
            *name != requester && node.neighbour.as_ref() == Some(acceptor)
        };
        let names: Vec<String> =
            self.proposers.iter().filter(of_it).map(|(name, _)| name.clone()).collect();
        for name in names {
            self.give(&name, Event::Preempted { key: key.clone(), by });
        }
    }

    /// Fires the timers of a proposer, in order, until something comes of one.
    fn fire_next_timer(&mut self, name: &str) {
        let (began, told) = (self.now, self.transcript.len());
        while self.transcript.len() == told {
            let timers = &mut self.node(name).timers;
            let next = (0..timers.len()).min_by_key(|index| timers[*index].0);
            let Some(next) = next else { return };
            let (at, token) = timers.remove(next);
            self.now = self.now.max(at);
            self.give(name, Event::TimerFired { token });
        }
        let text = format!("after {:.1?}:", self.now - began);
        self.transcript.insert(told, Line { text, names: Vec::new(), round: None });
    }

    /// Time passes, and then all timers fire that are due.
    fn wait(&mut self, time: &str) {
        let (number, unit) = match time.strip_suffix("ms") {
            Some(number) => (number, 1),
            None => (time.trim_end_matches('s'), 1000),
        };
        let number: u64 = number.parse().expect("a time, as 10s or 10ms");
        self.now += Duration::from_millis(number * unit);
        let names: Vec<String> = self.proposers.keys().cloned().collect();
        for name in names {
            let (now, timers) = (self.now, &mut self.node(&name).timers);
            let mut due: Vec<_> = timers.extract_if(.., |(at, _)| *at <= now).collect();
            due.sort_by_key(|(at, _)| *at);
            for (_, token) in due {
                self.give(&name, Event::TimerFired { token });
            }
        }
    }
}
