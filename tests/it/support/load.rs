//! Clients that work on a cluster, a connection each: what they were answered, when, and
//! whether all of it was right.

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use client::{ClientError, Connection, ErrorKind};
use kv::{Command, Compare, Key};
use lab::perform;
use linearizability::{End, History, IndexOrder, Seen, check_numbered};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::campaign::is_campaign;
use super::elections::Elections;
use super::{Cluster, Protocol, TIMEOUT, deadlines, get, wait_until};

/// Why errors are no surprise to a client.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Excuse {
    /// Its own node is killed.
    Killed,
    /// The leader is killed, and until there is another one nothing goes on.
    Leaderless,
    /// An election was observed while the request was in flight. Never in a campaign.
    Election,
}

/// Clients under way.
pub struct Load {
    shared: Arc<Shared>,
    clients: Vec<Arc<Client>>,
    threads: Vec<JoinHandle<()>>,
    keys: Vec<Key>,
    /// Written once and then left alone, so that nothing repairs what an
    /// acceptor has forgotten.
    cold_keys: Vec<Key>,
}

/// What all clients have in common.
struct Shared {
    order: IndexOrder,
    origin: Instant,
    timeout: Duration,
    /// The least time from the start of a client's operation to the start of its next.
    period: Option<Duration>,
    /// How many more operations the clients without a period may start without a pause.
    burst: AtomicUsize,
    stop: AtomicBool,
    history: Mutex<History>,
    errors: Mutex<Vec<String>>,
    /// How many errors were excused, by how they ended.
    excused: Mutex<BTreeMap<(Excuse, &'static str), usize>>,
    /// On Raft, outside campaigns.
    elections: Option<Elections>,
    measures_faults: AtomicBool,
}

impl Shared {
    /// Lets the clients run at full speed, so that requests are in flight when a fault begins or ends.
    fn start_burst(&self) {
        self.burst.store(BURST, Ordering::Relaxed);
    }

    /// The least time from the start of a client's next operation to the start of the one after it.
    fn next_period(&self) -> Option<Duration> {
        let take = |left: usize| left.checked_sub(1);
        let is_in_burst = self.burst.try_update(Ordering::Relaxed, Ordering::Relaxed, take).is_ok();
        if self.period.is_some() || is_in_burst || is_campaign() {
            return self.period;
        }
        // All clients start at the same instants, so that their operations still conflict.
        let into_period = self.origin.elapsed().as_micros() % WRITE_PERIOD.as_micros();
        Some(WRITE_PERIOD - Duration::from_micros(into_period as u64))
    }

    /// Why a request sent at `sent` may fail although the test injected no fault.
    fn excuse(&self, error: &ClientError, sent: Instant) -> Option<Excuse> {
        let is_unavailable = matches!(error.kind, ErrorKind::Status { status: 503 | 504, .. });
        let elections = self.elections.as_ref().filter(|_| is_unavailable)?;
        elections.any_since(sent, &error.endpoint).then_some(Excuse::Election)
    }
}

/// A client, as the test sees it.
#[derive(Default)]
struct Client {
    node: usize,
    /// Set while errors are no surprise.
    excuse: Mutex<Option<Excuse>>,
    /// How many operations have ended, however.
    ended: AtomicUsize,
    /// When it was answered, and whether that was late for no reason: nothing was excused
    /// since the answer before.
    answers: Mutex<Vec<(Instant, bool)>>,
}

const CLIENTS_PER_NODE: usize = 2;
/// Keeps writers from using all cores while their test waits for something else.
const WRITE_PERIOD: Duration = Duration::from_millis(10);

/// How many operations run at full speed after each step of a test.
const BURST: usize = 1_000;

fn key(name: String) -> Key {
    Key::try_from(name.as_str()).expect("a key")
}

impl Load {
    /// Two clients on each node, which do all that the v2 API has to these keys.
    pub fn start(cluster: &Cluster, keys: usize) -> Load {
        let mut load = Load::new(cluster);
        load.keys = (0..keys).map(|number| key(format!("k{number}"))).collect();
        for (node, url) in cluster.urls().iter().enumerate() {
            for _ in 0..CLIENTS_PER_NODE {
                let keys = load.keys.clone();
                load.spawn(node, vec![url.clone()], move |worker| worker.next_command(&keys));
            }
        }
        load
    }

    /// A client on each node, which writes a key of its own and asks no other node.
    pub fn writers(cluster: &Cluster) -> Load {
        Load::writers_numbered(cluster, cluster.protocol.index_order(), !is_campaign())
    }

    /// The same where the indices of a key do not start at 1.
    pub fn writers_after_restore(cluster: &Cluster) -> Load {
        Load::writers_numbered(cluster, IndexOrder::Global, true)
    }

    fn writers_numbered(cluster: &Cluster, order: IndexOrder, is_paced: bool) -> Load {
        let mut load = Load::new(cluster);
        let shared = Arc::get_mut(&mut load.shared).expect("no client runs yet");
        shared.order = order;
        shared.period = is_paced.then_some(WRITE_PERIOD);
        for (node, url) in cluster.urls().into_iter().enumerate() {
            load.add_writer(node, vec![url]);
        }
        load
    }

    /// The same with clients that go on to the next node when nothing was written for
    /// certain.
    pub fn retrying_writers(cluster: &Cluster) -> Load {
        let mut load = Load::new(cluster);
        let mut urls = cluster.urls();
        for node in 0..urls.len() {
            load.add_writer(node, urls.clone());
            urls.rotate_left(1);
        }
        load
    }

    /// Counts gaps during excused faults too, to measure failover.
    pub fn measuring_faults(self) -> Load {
        self.shared.measures_faults.store(true, Ordering::Relaxed);
        self
    }

    /// Adds a client that writes a key of its own through these URLs.
    pub fn add_writer(&mut self, node: usize, urls: Vec<String>) {
        let key = key(format!("writer{}", self.clients.len()));
        self.keys.push(key.clone());
        self.spawn(node, urls, move |worker| (key.clone(), worker.next_write()));
    }

    /// A paced client at each URL. They share a few keys, and all their errors are excused.
    pub fn at_urls(protocol: Protocol, urls: &[String]) -> Load {
        let mut load = Load::without_clients(protocol, None);
        Arc::get_mut(&mut load.shared).expect("no client runs yet").period = Some(2 * WRITE_PERIOD);
        load.keys = (0..8).map(|number| key(format!("k{number}"))).collect();
        for (node, url) in urls.iter().enumerate() {
            let keys = load.keys.clone();
            load.spawn(node, vec![url.clone()], move |worker| worker.next_command(&keys));
        }
        load.excuse_all();
        load
    }

    fn new(cluster: &Cluster) -> Load {
        let watches = cluster.protocol == Protocol::Raft && !is_campaign();
        Load::without_clients(cluster.protocol, watches.then(|| Elections::watch(cluster)))
    }

    fn without_clients(protocol: Protocol, elections: Option<Elections>) -> Load {
        let shared = Shared {
            order: protocol.index_order(),
            origin: Instant::now(),
            timeout: deadlines::client_timeout(),
            period: None,
            burst: AtomicUsize::new(BURST),
            stop: AtomicBool::new(false),
            history: Mutex::default(),
            errors: Mutex::default(),
            excused: Mutex::default(),
            elections,
            measures_faults: AtomicBool::new(false),
        };
        let (clients, threads, keys, cold_keys) = Default::default();
        Load { shared: Arc::new(shared), clients, threads, keys, cold_keys }
    }

    fn spawn(
        &mut self,
        node: usize,
        urls: Vec<String>,
        mut next: impl FnMut(&mut Worker) -> (Key, Command) + Send + 'static,
    ) {
        let client = Arc::new(Client { node, ..Client::default() });
        let (shared, number) = (self.shared.clone(), self.clients.len());
        self.clients.push(client.clone());
        self.threads.push(std::thread::spawn(move || {
            actix::System::new().block_on(async {
                let mut worker = Worker::new(shared, client, number, &urls);
                while !worker.shared.stop.load(Ordering::Relaxed) {
                    let pause = worker.shared.next_period().map(tokio::time::sleep);
                    let (key, command) = next(&mut worker);
                    worker.perform(&key, command).await;
                    futures::future::OptionFuture::from(pause).await;
                }
            });
        }));
    }

    /// Has a client of its own do these, one after the other.
    fn perform(&self, number: usize, url: String, commands: Vec<(Key, Command)>) {
        actix::System::new().block_on(async {
            let mut worker = Worker::new(self.shared.clone(), Arc::default(), number, &[url]);
            let began = Instant::now();
            for (key, command) in commands {
                while !worker.perform(&key, command.clone()).await {
                    assert!(began.elapsed() < TIMEOUT, "{key} was not answered in time");
                }
            }
        });
    }

    /// Excuses the errors of a node that is about to die and, where it leads,
    /// those of the others too.
    pub fn excuse_death(&self, node: usize, leader: Option<usize>) {
        self.shared.start_burst();
        for client in &self.clients {
            if client.node == node {
                *client.excuse.lock().unwrap() = Some(Excuse::Killed);
            } else if leader == Some(node) {
                *client.excuse.lock().unwrap() = Some(Excuse::Leaderless);
            }
        }
    }

    /// Excuses the errors of all clients.
    pub fn excuse_all(&self) {
        self.shared.start_burst();
        for client in &self.clients {
            *client.excuse.lock().unwrap() = Some(Excuse::Killed);
        }
    }

    /// Excuses no errors of these nodes any more, once they serve and all
    /// requests that were under way have ended.
    pub fn expect_service(&self, cluster: &Cluster, nodes: &[usize]) {
        for &node in nodes {
            cluster.wait_ready(node);
            let clients = || self.clients.iter().filter(|client| client.node == node);
            for client in clients() {
                // The second one from now began after now.
                let goal = client.ended.load(Ordering::Relaxed) + 2;
                let what = format!("node {node} answers its clients");
                wait_until(&what, || client.ended.load(Ordering::Relaxed) >= goal);
            }
            clients().for_each(|client| *client.excuse.lock().unwrap() = None);
        }
    }

    /// Waits until this many more operations were answered.
    pub fn wait_for_answers(&self, more: usize) {
        self.shared.start_burst();
        let count = || self.clients.iter().map(|client| client.answered()).sum::<usize>();
        let goal = count() + more;
        wait_until(&format!("{more} operations more are answered"), || count() >= goal);
    }

    /// Waits until a client was answered so many times more.
    pub fn wait_for(&self, client: usize, more: usize) {
        self.shared.start_burst();
        let goal = self.clients[client].answered() + more;
        let what = format!("client {client} is answered {more} times");
        wait_until(&what, || self.clients[client].answered() >= goal);
    }

    /// Whether each of these clients gets an answer in time to a request that it sends from now on.
    pub fn are_answered(&self, clients: &[usize], patience: Duration) -> bool {
        let goals = Vec::from_iter(clients.iter().map(|it| (it, self.clients[*it].answered() + 2)));
        let deadline = Instant::now() + patience;
        while goals.iter().any(|(client, goal)| self.clients[**client].answered() < *goal) {
            if Instant::now() > deadline {
                return false;
            }
            std::thread::sleep(WRITE_PERIOD);
        }
        true
    }

    /// The longest time from one answer to the next of a client that ended after `from`,
    /// errors that were excused aside.
    pub fn gap(&self, client: usize, from: Instant) -> Duration {
        let answers = self.clients[client].answers.lock().unwrap();
        let pairs = answers.windows(2).rev().take_while(|pair| pair[1].0 >= from);
        let gaps = pairs.filter(|pair| pair[1].1).map(|pair| pair[1].0 - pair[0].0);
        gaps.max().unwrap_or_default()
    }

    /// That of all clients.
    pub fn longest_gap(&self, from: Instant) -> Duration {
        let gaps = (0..self.clients.len()).map(|client| self.gap(client, from));
        gaps.max().unwrap_or_default()
    }

    /// How long after `from` a client was answered first.
    pub fn next(&self, client: usize, from: Instant) -> Duration {
        let answers = self.clients[client].answers.lock().unwrap();
        let next = answers.iter().find(|(at, _)| *at >= from);
        next.expect("it went on").0 - from
    }

    /// Writes a key of its own through a node.
    pub fn write_cold(&mut self, cluster: &Cluster, node: usize) {
        self.shared.start_burst();
        let number = self.cold_keys.len();
        let key = key(format!("cold{number}"));
        let command = Command::Create("once".into());
        self.perform(1000 + number, cluster.url(node), vec![(key.clone(), command)]);
        self.cold_keys.push(key);
    }

    /// Stops the clients. How many operations were answered, and the errors.
    pub fn finish(&mut self) -> (usize, Vec<String>) {
        self.shared.stop.store(true, Ordering::Relaxed);
        self.threads.drain(..).for_each(|thread| thread.join().expect("a client"));
        let answered = self.clients.iter().map(|client| client.answered()).sum();
        (answered, std::mem::take(&mut self.shared.errors.lock().unwrap()))
    }

    /// Stops the clients, reads every key through every node, and checks all
    /// that was seen.
    pub fn finish_and_check(mut self, cluster: &Cluster) {
        let (_, mut errors) = self.finish();
        for (node, url) in cluster.urls().into_iter().enumerate() {
            let keys = self.keys.iter().chain(&self.cold_keys);
            self.perform(100 + node, url, keys.map(|key| (key.clone(), Command::Get)).collect());
        }
        errors.append(&mut self.shared.errors.lock().unwrap());
        let first = &errors[..errors.len().min(5)];
        assert!(errors.is_empty(), "{} errors, the first: {first:#?}", errors.len());
        self.check_history();
        if cluster.protocol == Protocol::Raft {
            assert_all_hold_the_same(cluster);
        }
    }

    /// Stops the clients, and checks that what they saw is linearizable.
    pub fn check_history(mut self) {
        self.finish();
        let history = self.shared.history.lock().unwrap();
        let excused = self.shared.excused.lock().unwrap();
        println!("{} operations, excused errors: {excused:?}", history.operations().len());
        check_numbered(&history, self.shared.order)
            .unwrap_or_else(|violation| panic!("{violation}"));
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        self.shared.stop.store(true, Ordering::Relaxed);
    }
}

impl Client {
    fn answered(&self) -> usize {
        self.answers.lock().unwrap().len()
    }
}

/// A client at work.
struct Worker {
    shared: Arc<Shared>,
    client: Arc<Client>,
    number: usize,
    connection: Connection,
    /// How often an operation is tried that certainly did nothing.
    tries: usize,
    random: SmallRng,
    writes: u64,
    /// What it saw of each key last.
    seen: HashMap<Key, Seen>,
    was_excused: bool,
}

impl Worker {
    /// One that asks the first of these nodes, and goes on to the next where there is one.
    fn new(shared: Arc<Shared>, client: Arc<Client>, number: usize, urls: &[String]) -> Worker {
        let connection = Connection::new(&urls[0], shared.timeout).with_retries(None);
        let connection = urls[1..].iter().fold(connection, |all, url| all.with_other(url));
        let tries = if urls.len() > 1 { 3 * urls.len() } else { 1 };
        let random = SmallRng::seed_from_u64(number as u64);
        let (writes, seen, was_excused) = Default::default();
        Worker { shared, client, number, connection, tries, random, writes, seen, was_excused }
    }

    fn next_write(&mut self) -> Command {
        self.writes += 1;
        Command::Set(self.writes.to_string().into())
    }

    fn next_command(&mut self, keys: &[Key]) -> (Key, Command) {
        let key = keys[self.random.random_range(0..keys.len())].clone();
        self.writes += 1;
        let value = format!("{}-{}", self.number, self.writes);
        let Seen { value: old, modified_index, .. } =
            self.seen.get(&key).cloned().unwrap_or_default();
        let compare = match self.random.random_range(0..2) {
            // Index 0 is none, as in etcd.
            0 => Compare { value: None, index: Some(modified_index.unwrap_or(0).max(1)) },
            _ => Compare { value: Some(old.flatten().unwrap_or("none".into())), index: None },
        };
        let command = match self.random.random_range(0..20) {
            0..8 => Command::Get,
            8..14 => Command::Set(value.into()),
            14..16 => Command::Create(value.into()),
            16 => Command::Update(value.into()),
            17 => Command::CompareAndSwap(compare, value.into()),
            18 => Command::Delete,
            _ => Command::CompareAndDelete(compare),
        };
        (key, command)
    }

    /// Performs a command and records it. False when it was not answered.
    async fn perform(&mut self, key: &Key, command: Command) -> bool {
        let shared = self.shared.clone();
        let now_us = || shared.origin.elapsed().as_micros() as u64;
        let client = self.number as u64;
        let id =
            shared.history.lock().unwrap().call(client, key.clone(), command.clone(), now_us());
        let (sent, mut tried) = (Instant::now(), 0);
        let result = loop {
            let result = perform(&mut self.connection, key, &command, shared.order).await;
            tried += 1;
            if tried == self.tries || result.as_ref().map_or_else(ClientError::is_unknown, |_| true)
            {
                break result;
            }
        };
        let is_answered = result.is_ok();
        let excuse = *self.client.excuse.lock().unwrap();
        let excuse = excuse.or_else(|| shared.excuse(result.as_ref().err()?, sent));
        let skips_gap = excuse.is_some() && !shared.measures_faults.load(Ordering::Relaxed);
        self.was_excused |= skips_gap;
        let end = match result {
            Ok(observation) => {
                self.seen.insert(key.clone(), observation.after.clone());
                let is_measured = !std::mem::replace(&mut self.was_excused, skips_gap);
                self.client.answers.lock().unwrap().push((Instant::now(), is_measured));
                End::Returned { at: now_us(), observation }
            }
            Err(error) => {
                let is_unknown = error.is_unknown();
                match excuse {
                    Some(excuse) => {
                        let what = if is_unknown { "unknown" } else { "failed" };
                        *shared.excused.lock().unwrap().entry((excuse, what)).or_default() += 1;
                    }
                    None => {
                        let error =
                            format!("client {client} at {} µs: {command:?}: {error}", now_us());
                        shared.errors.lock().unwrap().push(error);
                    }
                }
                // Many operations of unknown outcome are hard to judge.
                let pause = Duration::from_millis(if skips_gap { 50 } else { 5 });
                tokio::time::sleep(pause).await;
                if is_unknown { End::Unknown } else { End::Failed }
            }
        };
        shared.history.lock().unwrap().end(id, end);
        self.client.ended.fetch_add(1, Ordering::Relaxed);
        is_answered
    }
}

/// Replicas that have applied the same entries hold the same records.
fn assert_all_hold_the_same(cluster: &Cluster) {
    let hash = |node| get(&format!("{}/raft/hash", cluster.admin_url(node))).json();
    let mut hashes = Vec::new();
    wait_until("all replicas have applied the same entries", || {
        hashes = (0..cluster.size()).map(hash).collect();
        hashes.iter().all(|hash| hash["appliedIndex"] == hashes[0]["appliedIndex"])
    });
    assert!(hashes.iter().all(|hash| *hash == hashes[0]), "{hashes:#?}");
}
