//! The clients of a fault experiment, each of which stays with one node, and their results.
//!
//! Each client increments its own key, as in the upstream Perseus benchmark: it reads, then creates
//! the key or swaps in the next value. A second client per node does the same with shared keys. All
//! requests go into a history for the linearizability check, in which the shared keys expose a node
//! that returns wrong results.
//!
//! A client runs either in a closed loop or at a fixed rate. At a fixed rate, latency counts from
//! when an increment was due, so a stalled node delays all increments and not just one.
//!
//! Clients run on their own thread, so that fault injection does not block them.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use actix::Arbiter;
use kv::{Command, Compare, Key, Verdict};
use linearizability::{End, History, Observation};
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;

use super::plan::Plan;
use super::statistics::{Increment, Increments};
use crate::driver::{Api, Client};

/// The pause after an error, and after each increment of a shared key. Shared keys are there to be
/// checked, not to load the nodes.
const PAUSE: Duration = Duration::from_millis(10);
/// How many keys all clients share.
const SHARED_KEYS: usize = 3;

/// A request that got no usable response.
#[derive(Clone, Debug)]
pub struct Failure {
    /// The index of the node that the request was sent to.
    pub node: usize,
    /// Whether the request may have taken effect despite the error.
    pub is_unknown: bool,
    /// The error message.
    pub why: String,
}

/// The observations of all clients in a run.
#[derive(Debug)]
pub struct Record {
    began: Instant,
    /// All requests. A client's number is its node's index, plus [`SHARED`] for the clients of
    /// shared keys.
    pub history: History,
    /// The requests that failed.
    pub failures: Vec<Failure>,
    /// The increments of unshared keys, each with its node's index.
    increments: Vec<(usize, Increment)>,
}

/// The first client number for the clients of shared keys.
const SHARED: u64 = 1000;

impl Default for Record {
    /// An empty record whose clock starts now.
    fn default() -> Record {
        let (history, failures, increments) = Default::default();
        Record { began: Instant::now(), history, failures, increments }
    }
}

impl Record {
    /// The nanoseconds since the record was created.
    pub fn now(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_nanos()).expect("a run takes minutes")
    }

    /// The increments of all clients with a key of their own.
    pub(crate) fn increments(&self) -> Increments {
        self.increments.iter().map(|(_, increment)| *increment).collect()
    }

    /// The increments of one node's client with its own key.
    pub(crate) fn increments_at(&self, node: usize) -> Increments {
        let increments = self.increments.iter().filter(|(its, _)| *its == node);
        increments.map(|(_, increment)| *increment).collect()
    }
}

/// Running clients. They stop when this is dropped.
pub struct Clients {
    record: Arc<Mutex<Record>>,
    nodes: usize,
    /// The thread that runs the clients, or `None` once they have stopped.
    thread: Option<Arbiter>,
}

impl Clients {
    /// Starts two clients per node, on keys that begin with `prefix`. Must be called within an
    /// actix system.
    pub fn start(api: Api, urls: &[String], prefix: &str, plan: &Plan) -> Clients {
        let record = Arc::new(Mutex::new(Record::default()));
        let thread = Arbiter::new();
        let key = |name: String| Key::try_from(name.as_str()).expect("a short name");
        let shared: Vec<Key> =
            (0..SHARED_KEYS).map(|number| key(format!("{prefix}/shared{number}"))).collect();
        for (node, url) in urls.iter().enumerate() {
            let own = vec![key(format!("{prefix}/own{node}"))];
            let every = plan.rate.map(|rate| 1_000_000_000 / u64::from(rate));
            for (keys, first_number, every) in [(own, 0, every), (shared.clone(), SHARED, None)] {
                let (plan, url, record) = (*plan, url.clone(), record.clone());
                thread.spawn_fn(move || {
                    let client = Client::new(api, &url, plan.timeout);
                    let worker = Worker {
                        client: if plan.stale_reads { client.with_stale_reads() } else { client },
                        node,
                        number: first_number + node as u64,
                        keys,
                        every,
                        random: rand::make_rng::<SmallRng>(),
                        record,
                    };
                    actix::spawn(worker.run());
                });
            }
        }
        Clients { record, nodes: urls.len(), thread: Some(thread) }
    }

    /// The nanoseconds since the clients started.
    pub fn now(&self) -> u64 {
        locked(&self.record).now()
    }

    /// Whether every node has served an increment since `time`.
    pub(crate) fn are_all_served_since(&self, time: u64) -> bool {
        let record = locked(&self.record);
        let since = record.increments.iter().rev().take_while(|(_, it)| it.at >= time);
        since.map(|(node, _)| node).collect::<BTreeSet<_>>().len() == self.nodes
    }

    /// Stops the clients, and returns their observations.
    pub fn stop(mut self) -> Record {
        self.end();
        std::mem::take(&mut *locked(&self.record))
    }

    fn end(&mut self) {
        if let Some(thread) = self.thread.take() {
            thread.stop();
            thread.join().expect("no client panics");
        }
    }
}

impl Drop for Clients {
    fn drop(&mut self) {
        self.end();
    }
}

fn locked(record: &Mutex<Record>) -> MutexGuard<'_, Record> {
    record.lock().expect("no client panics")
}

struct Worker {
    client: Client,
    node: usize,
    number: u64,
    keys: Vec<Key>,
    /// The interval between increments in nanoseconds, if the rate is fixed.
    every: Option<u64>,
    random: SmallRng,
    record: Arc<Mutex<Record>>,
}

impl Worker {
    async fn run(mut self) {
        let has_own_key = self.number < SHARED;
        let mut due = locked(&self.record).now();
        loop {
            let now = locked(&self.record).now();
            match self.every {
                None => due = now,
                Some(_) if due > now => {
                    tokio::time::sleep(Duration::from_nanos(due - now)).await;
                }
                Some(_) => {}
            }
            let key = self.keys.choose(&mut self.random).expect("it has a key").clone();
            let done = self.count_up(&key).await;
            if done == Some(true) && has_own_key {
                let mut record = locked(&self.record);
                let increment = Increment { at: record.now(), called: due };
                record.increments.push((self.node, increment));
            }
            // A failed increment stays due, so its latency includes the retries.
            if done.is_some() {
                due += self.every.unwrap_or_default();
            }
            if done.is_none() || !has_own_key {
                tokio::time::sleep(PAUSE).await;
            }
        }
    }

    /// Increments a key. Returns false if another client won the race, and `None` on failure.
    async fn count_up(&mut self, key: &Key) -> Option<bool> {
        let seen = self.ask(key, Command::Get).await?.after;
        let command = match (seen.value.flatten(), seen.modified_index) {
            (Some(value), index) => {
                let number: u64 = std::str::from_utf8(&value).ok()?.parse().ok()?;
                let compare = Compare { value: Some(value), index };
                Command::CompareAndSwap(compare, (number + 1).to_string().into())
            }
            (None, _) => Command::Create("0".into()),
        };
        let answer = self.ask(key, command).await?;
        Some(answer.verdict == Some(Verdict::Done))
    }

    /// Sends one request without retries, and records its outcome.
    async fn ask(&mut self, key: &Key, command: Command) -> Option<Observation> {
        let id = {
            let mut record = locked(&self.record);
            let now = record.now();
            record.history.call(self.number, key.clone(), command.clone(), now)
        };
        let answer = self.client.perform(key, &command).await;
        let mut record = locked(&self.record);
        let at = record.now();
        match answer {
            Ok(observation) => {
                record.history.end(id, End::Returned { at, observation: observation.clone() });
                Some(observation)
            }
            Err(error) => {
                let is_unknown = error.is_unknown();
                record.history.end(id, if is_unknown { End::Unknown } else { End::Failed });
                let why = error.kind.to_string();
                record.failures.push(Failure { node: self.node, is_unknown, why });
                None
            }
        }
    }
}
