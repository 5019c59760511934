//! Clients that stay with one node each, and what they saw.
//!
//! Each counts up a key of its own, as the original's do: it reads, then creates the key
//! or swaps its value for the next. One more client of each node does the same with keys
//! that all of them share, so that a node that answers wrongly is found out.
//!
//! A client goes on when it is answered, or keeps to a rate. Then an increment counts from
//! when it was due: a node that stands still makes all of them late, not one.
//!
//! They have a thread of their own, so that they do not wait for what makes faults.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use actix::Arbiter;
use kv::{Command, Compare, Key, Verdict};
use rand::SeedableRng;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;

use super::figures::{Increment, Increments};
use super::plan::Plan;
use crate::driver::{Api, Client};
use linearizability::{End, History, Observation};

/// How long a client waits after an error, and after each increment of a shared key: those
/// are there to be checked, not to put load on the nodes.
const PAUSE: Duration = Duration::from_millis(10);
/// How many keys all clients share.
const SHARED_KEYS: usize = 3;

/// A request that was not answered, or not as it should be.
#[derive(Clone, Debug)]
pub struct Failure {
    /// The node that it was sent to.
    pub node: usize,
    /// Whether it may have taken effect.
    pub is_unknown: bool,
    /// Why.
    pub why: String,
}

/// What clients saw.
#[derive(Debug)]
pub struct Record {
    began: Instant,
    /// Their requests. The number of a client is its node's, and for those of shared keys
    /// [`SHARED`] more.
    pub history: History,
    /// Those that failed.
    pub failures: Vec<Failure>,
    /// The increments of keys of a client's own: its node, and when.
    increments: Vec<(usize, Increment)>,
}

/// From here on clients are numbered that share keys.
const SHARED: u64 = 1000;

impl Default for Record {
    /// Of clients that begin now.
    fn default() -> Record {
        let (history, failures, increments) = Default::default();
        Record { began: Instant::now(), history, failures, increments }
    }
}

impl Record {
    /// The time now.
    pub fn now(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_nanos()).expect("a run takes minutes")
    }

    /// The increments of all clients with a key of their own.
    pub fn increments(&self) -> Increments {
        self.increments.iter().map(|(_, increment)| *increment).collect()
    }

    /// Those of a node's client.
    pub fn increments_at(&self, node: usize) -> Increments {
        let increments = self.increments.iter().filter(|(its, _)| *its == node);
        increments.map(|(_, increment)| *increment).collect()
    }
}

/// Clients at work. They stop when this is dropped.
pub struct Clients {
    record: Arc<Mutex<Record>>,
    nodes: usize,
    /// None once they have stopped.
    thread: Option<Arbiter>,
}

impl Clients {
    /// Two clients of each node, on keys that begin with `prefix`. They belong to an actix
    /// system.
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
                        random: SmallRng::from_os_rng(),
                        record,
                    };
                    actix::spawn(worker.run());
                });
            }
        }
        Clients { record, nodes: urls.len(), thread: Some(thread) }
    }

    /// The time now, in nanoseconds since they began.
    pub fn now(&self) -> u64 {
        locked(&self.record).now()
    }

    /// Whether there was an increment at each node since then.
    pub fn are_all_served_since(&self, time: u64) -> bool {
        let record = locked(&self.record);
        let since = record.increments.iter().rev().take_while(|(_, it)| it.at >= time);
        since.map(|(node, _)| node).collect::<BTreeSet<_>>().len() == self.nodes
    }

    /// Stops them, and tells what they saw.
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
    /// The time from one increment to the next, in nanoseconds, if it keeps to a rate.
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
            // One that failed stays due.
            if done.is_some() {
                due += self.every.unwrap_or_default();
            }
            if done.is_none() || !has_own_key {
                tokio::time::sleep(PAUSE).await;
            }
        }
    }

    /// Whether it was counted up: others may have been faster. `None` when a request failed.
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

    /// Asks once, and notes what came of it.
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
