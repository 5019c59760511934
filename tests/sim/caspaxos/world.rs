//! The world of one seed: virtual time, the queue of events, and who lives.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};

use caspaxos::{AcceptorId, Call, CommandId, Countdown, Event, Reply, Token};
use kv::{Command, Key, Record, Submission};
use linearizability::{History, OperationId};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::acceptor::{IdleDisk, SimAcceptor};
use super::flaw::Flaw;
use super::invariants::Invariants;
use super::network::Network;
use super::parameters::{Focus, Parameters};
use super::proposer::SimProposer;
use super::statistics::Statistics;

mod asking;
mod collecting;
mod countdowns;
mod counting;
mod disk_loss;
mod faults;
mod index_watching;
mod locking;
mod messages;
mod operating;
mod proposers;
mod redis;
mod repairing;
mod restoring;
mod strangers;
mod watching;

use counting::Counting;
use disk_loss::DiskLoss;
use index_watching::IndexWatcher;
use locking::{DRIFT_PPM, Locking};
use operating::Operator;
use redis::Redis;
use repairing::Repairing;
use restoring::Restoring;
use watching::Watcher;

use crate::bugs::Bug;

/// What is going to happen.
enum Happening {
    /// The asker is a proposer or, behind these, the operator.
    Request {
        requester: usize,
        life: u64,
        acceptor: usize,
        token: Token,
        call: Call,
    },
    Reply {
        requester: usize,
        life: u64,
        acceptor: usize,
        token: Token,
        reply: Option<Reply>,
    },
    /// An acceptor has served a group of calls.
    GroupEnds {
        acceptor: usize,
        life: u64,
    },
    /// A reply, a timer, or what waited for a proposer that slept.
    Event {
        proposer: usize,
        life: u64,
        event: Event,
    },
    ClientWakes(usize),
    /// The client of this command closes its connection to this proposer.
    ClientLeaves(usize, CommandId),
    LockerWakes(usize),
    CounterWakes(usize),
    RedisClientWakes(usize),
    ConnectionsTick,
    WatcherWakes(usize),
    IndexWatcherWakes(usize),
    CountdownsAreAsked,
    CountdownsArrive(usize, Vec<Countdown>),
    /// The client that writes the keys of restores.
    WriterWakes,
    RestorerWakes {
        turn: u64,
    },
    OperatorWakes {
        attempt: u64,
    },
    OperatorAsksAgain {
        id: CommandId,
    },
    Collects,
    /// A proposer marks the acceptors.
    Marks,
    Fault,
    AcceptorRestarts(usize),
    DiskIsLost(usize),
    Damage,
    /// It gets its own newest disk back.
    AcceptorIsItselfAgain(usize),
    ProposerRestarts(usize),
    NetworkMends,
}

/// An operation that waits for its answer.
struct PendingOperation {
    operation: OperationId,
    client: usize,
    key: Key,
    /// The highest index of the key that was answered before.
    least_index: u64,
    submission: Submission,
    /// How often it was asked for again, since nobody could tell its outcome.
    retries: u32,
}

/// A client: it asks one thing at a time.
#[derive(Default)]
struct Client {
    home: usize,
    seen: BTreeMap<Key, Record>,
    /// What it will ask for again.
    again: Option<PendingOperation>,
}

pub struct World {
    random: SmallRng,
    parameters: Parameters,
    flaw: Flaw,
    seed: u64,
    now: u64,
    /// Counts events; also the clock of the history, as it never ties.
    step: u64,
    queue: BinaryHeap<Reverse<(u64, u64)>>,
    /// They are boxed, because the map moves its values and these are large.
    happenings: BTreeMap<u64, Box<Happening>>,
    acceptors: Vec<SimAcceptor>,
    /// Of acceptors whose machines hold the data of an earlier cluster, or older
    /// data of their own.
    true_disks: BTreeMap<usize, IdleDisk>,
    /// Copies that were made of disks.
    copies: BTreeMap<usize, IdleDisk>,
    /// Acceptors that came back with one at some time.
    had_old_copies: BTreeSet<usize>,
    names: Vec<AcceptorId>,
    proposers: Vec<SimProposer>,
    clients: Vec<Client>,
    network: Network,
    keys: Vec<Key>,
    running: BTreeMap<CommandId, PendingOperation>,
    operator: Operator,
    disk_loss: DiskLoss,
    locking: Locking,
    counting: Counting,
    redis: Redis,
    repairing: Repairing,
    restoring: Restoring,
    watchers: Vec<Watcher>,
    index_watchers: Vec<IndexWatcher>,
    invariants: Invariants,
    /// Names commands.
    commands: CommandId,
    is_settling: bool,
    pub history: History,
    pub statistics: Statistics,
    /// A line per event, where one is asked for.
    pub trace: Option<Vec<String>>,
}

impl World {
    pub fn new(seed: u64, flaw: Flaw, focus: Focus, is_traced: bool) -> World {
        let mut random = SmallRng::seed_from_u64(seed);
        let parameters = Parameters::draw(&mut random, focus);
        let names = parameters.acceptors();
        // The operator has a place in it as well.
        let askers = parameters.proposers + 1;
        let network = Network::new(parameters.network.clone(), askers, names.len());
        let operator = Operator::new(parameters.configuration.prepare.acceptors.len());
        let clients = (0..parameters.clients).map(|_| Client {
            home: random.random_range(0..parameters.proposers),
            ..Client::default()
        });
        let clients = clients.collect();
        let acceptors = names.iter().map(|_| SimAcceptor::new(random.random(), flaw)).collect();
        let key = |i: usize| Key::try_from(format!("k{i}").as_str()).expect("it is short");
        let mut world = World {
            keys: (0..parameters.keys).map(key).collect(),
            acceptors,
            true_disks: BTreeMap::new(),
            copies: BTreeMap::new(),
            had_old_copies: BTreeSet::new(),
            names,
            clients,
            network,
            random,
            parameters,
            flaw,
            seed,
            now: 0,
            step: 0,
            queue: BinaryHeap::new(),
            happenings: BTreeMap::new(),
            proposers: Vec::new(),
            running: BTreeMap::new(),
            operator,
            disk_loss: DiskLoss::default(),
            locking: Locking::default(),
            counting: Counting::default(),
            redis: Redis::default(),
            repairing: Repairing::default(),
            restoring: Restoring::default(),
            watchers: Vec::new(),
            index_watchers: Vec::new(),
            invariants: Invariants::default(),
            commands: 0,
            is_settling: false,
            history: History::default(),
            statistics: Statistics::default(),
            trace: is_traced.then(Vec::new),
        };
        for index in 0..world.parameters.proposers {
            let founding = world.parameters.configuration.clone();
            let mut proposer = SimProposer::new(world.start_proposer(index, None, founding));
            if world.parameters.coordinates {
                let drift = f64::from(DRIFT_PPM) / 1e6;
                proposer.clock_rate += drift * seeds::pick(&mut world.random, &[-1.0, 0.0, 1.0]);
            }
            world.proposers.push(proposer);
            let event = Event::Started;
            world.plan(0, Happening::Event { proposer: index, life: 0, event });
        }
        world.note(|world| format!("{:#?}", world.parameters));
        world
    }

    /// Lives through the seed: work and faults, then peace and final reads.
    /// An error is a broken invariant or a lack of progress.
    pub fn run(&mut self) -> Result<(), String> {
        for client in 0..self.clients.len() {
            self.plan(0, Happening::ClientWakes(client));
        }
        self.plan_fault();
        self.plan_operator();
        self.plan_collection();
        self.plan_marks();
        self.plan_damage();
        if self.parameters.has_connections {
            self.plan(0, Happening::ConnectionsTick);
        } else if self.parameters.coordinates {
            self.plan_coordination();
        }
        if self.parameters.restores {
            self.plan_restores();
        }
        while self.has_work() {
            self.advance()?;
        }
        self.settle()?;
        // Who is served whatever its epoch need not learn another.
        let ignores_epochs = matches!(self.flaw, Flaw::Acceptor(bug) | Flaw::DuringRepairs(bug) if bug == Bug::IgnoresEpochs);
        if !ignores_epochs && self.statistics.quorums_lost == 0 {
            self.check_configurations()?;
        }
        self.statistics.virtual_milliseconds = self.now / 1000;
        Ok(())
    }

    fn has_work(&self) -> bool {
        let is_more = (self.history.operations().len()) < self.parameters.operations;
        let asks_again = self.clients.iter().any(|client| client.again.is_some());
        is_more || asks_again || !self.running.is_empty()
    }

    /// Ends all faults and asks every proposer for every key.
    fn settle(&mut self) -> Result<(), String> {
        self.note(|_| "peace".to_string());
        self.is_settling = true;
        self.network.heal_for_good();
        for acceptor in 0..self.acceptors.len() {
            self.give_back_disk(acceptor)?;
            self.restart_acceptor(acceptor)?;
        }
        for proposer in 0..self.proposers.len() {
            self.restart_proposer(proposer);
            self.proposers[proposer].sleeps_until = 0;
        }
        let quiet = self.now + 200_000;
        while self.queue.peek().is_some_and(|Reverse((at, _))| *at < quiet) {
            self.advance()?;
        }
        if self.is_quorum_lost() || self.repairing.has_lost_majority {
            self.statistics.quorums_lost = 1;
            return Ok(());
        }
        if self.parameters.repairs {
            self.settle_repairs()?;
        }
        self.settle_restores()?;
        if self.parameters.changes.is_some() {
            self.settle_configuration()?;
        }
        for proposer in 0..self.proposers.len() {
            for key in self.keys.clone() {
                self.settle_read(proposer, &key)?;
            }
        }
        if self.parameters.has_connections {
            self.settle_connections()?;
        } else if self.parameters.coordinates {
            self.settle_coordination()?;
        }
        Ok(())
    }

    /// Reads a key through a proposer. One that missed a step may have to be
    /// asked again: the first acceptor that turns it away need not know more
    /// than that there is a newer configuration.
    fn settle_read(&mut self, proposer: usize, key: &Key) -> Result<(), String> {
        const TRIES: usize = 3;
        let done = self.statistics.done;
        for _ in 0..TRIES {
            let client = self.clients.len() - 1;
            self.submit(client, proposer, key.clone(), Command::Get.into(), 10_000_000)?;
            while !self.running.is_empty() {
                if self.queue.is_empty() {
                    return Err(format!("p{proposer} never answers for {key}"));
                }
                self.advance()?;
            }
            if self.statistics.done > done {
                return Ok(());
            }
        }
        Err(format!("p{proposer} cannot read {key} though all are well"))
    }

    /// After all faults every proposer has the same configuration.
    fn check_configurations(&self) -> Result<(), String> {
        let first = self.proposers[0].configuration();
        match self.proposers.iter().find(|each| each.configuration() != first) {
            None => Ok(()),
            Some(other) => {
                let other = other.configuration();
                Err(format!("configurations stay different: {first:?} and {other:?}"))
            }
        }
    }

    /// Whether an acceptor that starts waits until its peers have confirmed its store. Most seeds
    /// skip that and copy no disks, because the wait would hide the faults that they are about.
    fn checks_generations(&self) -> bool {
        self.parameters.loses_a_disk || self.parameters.repairs || self.seed.is_multiple_of(4)
    }

    fn restart_acceptor(&mut self, acceptor: usize) -> Result<(), String> {
        if !self.acceptors[acceptor].is_down() {
            return Ok(());
        }
        self.note(|_| format!("a{} is back", acceptor + 1));
        let is_confirmed = !self.checks_generations() || self.flaw == Flaw::IgnoresGenerations;
        let drawn = self.random.random();
        self.acceptors[acceptor].restart(is_confirmed, drawn)
    }

    // ---- time ----

    fn plan(&mut self, after: u64, happening: Happening) {
        self.step += 1;
        self.queue.push(Reverse((self.now + after, self.step)));
        self.happenings.insert(self.step, Box::new(happening));
    }

    fn advance(&mut self) -> Result<(), String> {
        let Some(Reverse((at, number))) = self.queue.pop() else {
            return Err(format!("nothing happens any more; {} wait", self.running.len()));
        };
        self.now = at;
        self.step += 1;
        self.set_redis_clocks();
        let happening = *self.happenings.remove(&number).expect("it was planned");
        match happening {
            Happening::Request { requester, life, acceptor, token, call } => {
                self.on_request(requester, life, acceptor, token, call)
            }
            Happening::Reply { requester, life, acceptor, token, reply } => {
                let from = self.names[acceptor].clone();
                match requester == self.operator_index() {
                    true => self.on_operator_reply(from, &token, reply),
                    false => self.give(requester, life, Event::Replied { token, from, reply }),
                }
            }
            Happening::Event { proposer, life, event } => self.give(proposer, life, event),
            Happening::GroupEnds { acceptor, life } => self.on_group_end(acceptor, life),
            Happening::ClientWakes(client) => self.on_client(client),
            Happening::ClientLeaves(proposer, id) => self.withdraw(proposer, id),
            Happening::LockerWakes(locker) => self.on_locker(locker),
            Happening::CounterWakes(client) => self.on_counter(client),
            Happening::WatcherWakes(watcher) => self.on_watcher(watcher),
            Happening::IndexWatcherWakes(watcher) => self.on_index_watcher(watcher),
            Happening::CountdownsAreAsked => self.on_countdowns_asked(),
            Happening::CountdownsArrive(to, page) => self.on_countdowns(to, page),
            Happening::RedisClientWakes(client) => self.on_redis_client(client),
            Happening::ConnectionsTick => self.on_connections_tick(),
            Happening::WriterWakes => self.on_writer(),
            Happening::RestorerWakes { turn } => self.on_restorer(turn),
            Happening::OperatorWakes { attempt } => self.on_operator(attempt),
            Happening::OperatorAsksAgain { id } => self.on_operator_asks_again(id),
            Happening::Collects => self.on_collects(),
            Happening::Marks => self.on_marks(),
            Happening::DiskIsLost(acceptor) => self.on_disk_lost(acceptor),
            Happening::Damage => self.on_damage(),
            Happening::Fault => self.on_fault(),
            Happening::AcceptorRestarts(acceptor) => self.restart_acceptor(acceptor),
            Happening::AcceptorIsItselfAgain(acceptor) => self.give_back_disk(acceptor),
            Happening::ProposerRestarts(proposer) => {
                self.restart_proposer(proposer);
                Ok(())
            }
            Happening::NetworkMends => {
                self.note(|_| "the network is mended".to_string());
                self.network.mend();
                Ok(())
            }
        }
    }

    fn note(&mut self, line: impl FnOnce(&World) -> String) {
        if self.trace.is_none() {
            return;
        }
        let text = format!("{:>9} #{} {}", self.now, self.step, line(self));
        self.trace.get_or_insert_default().push(text);
    }
}
