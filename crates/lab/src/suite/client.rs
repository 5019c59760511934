//! A suite's client, which sends one request at a time to any live node.
//!
//! A *suite* (`perseus suite`) sends a fixed number of puts and gets to a running cluster, and
//! checks the results. Every request goes into the history for the linearizability check, but only
//! *counted* requests appear in the statistics. A *place* is an index into `Shared::keys`.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use client::{ClientError, Connection, ErrorKind};
use indicatif::ProgressBar;
use kv::{Command, Key, Verdict};
use linearizability::{End, IndexOrder, Observation};
use load::PAUSE_AFTER_ERROR;
use rand::SeedableRng;
use rand::rngs::SmallRng;
use rand::seq::IteratorRandom;

use super::nodes::Nodes;
use super::recorder::SharedRecorder;
use super::{RequestKind, RequestOutcome, Workload};
use crate::perform;

/// The maximum number of attempts for one request.
pub(super) const MAX_ATTEMPTS: u32 = 10;

/// A client stops after this many consecutive requests in which no attempt reached a node.
const MAX_UNREACHED: u32 = 3;

/// The state that all clients of a suite share.
pub(super) struct Shared {
    pub(super) urls: Vec<String>,
    pub(super) nodes: Rc<Nodes>,
    /// The keys that the clients choose from. There is at least one.
    pub(super) keys: Vec<Key>,
    pub(super) recorder: SharedRecorder,
    /// The progress bar, which advances with each request that counts towards the results.
    pub(super) bar: ProgressBar,
    /// How long an attempt may take.
    pub(super) request_timeout: Duration,
}

pub(super) struct SuiteClient {
    number: u64,
    shared: Rc<Shared>,
    connections: Vec<Connection>,
    random: SmallRng,
    /// The number of values generated so far, which makes each put unique.
    values: u64,
    /// The indices of the keys that this client has written.
    written: BTreeSet<usize>,
    /// The number of consecutive requests that reached no node.
    unreached: u32,
}

/// The outcome of a request, or of one attempt.
enum AttemptResult {
    /// A usable response, with what it revealed about the record.
    Seen(Observation),
    /// The request may have taken effect, or the response is unusable.
    InDoubt,
    /// The request had no effect.
    Refused {
        /// Whether the cause was the network, and not a rejection by a node.
        by_network: bool,
    },
}

impl SuiteClient {
    /// Creates the client with this zero-based number.
    pub(super) fn new(number: u64, seed: u64, shared: Rc<Shared>) -> SuiteClient {
        let connection =
            |url: &String| Connection::new(url, shared.request_timeout).with_retries(None);
        let connections = shared.urls.iter().map(connection).collect();
        let random = SmallRng::seed_from_u64(seed.wrapping_add(number));
        let written = BTreeSet::new();
        SuiteClient { number, shared, connections, random, values: 0, written, unreached: 0 }
    }

    /// Whether any node responds to a get of the first key. The request is not counted.
    pub(super) async fn is_answered(&mut self) -> bool {
        let ending = self.perform(0, Command::Get, None).await;
        matches!(ending, RequestOutcome::Succeeded | RequestOutcome::Absent)
    }

    /// Writes every key once, without counting the requests. Returns false if any write failed.
    pub(super) async fn fill(&mut self) -> bool {
        let mut is_filled = true;
        for place in 0..self.shared.keys.len() {
            let put = self.next_put();
            let ending = self.perform(place, put, None).await;
            is_filled &= ending == RequestOutcome::Succeeded;
        }
        is_filled
    }

    /// Sends the requests of one round. Stops early if no node is reachable.
    pub(super) async fn run(&mut self, workload: Workload, requests: usize) {
        for _ in 0..requests {
            let place = self.any_place();
            match workload {
                Workload::PutsThenGets | Workload::Put => self.put(place).await,
                Workload::Get => self.get(place).await,
                Workload::PutThenGet => {
                    self.put(place).await;
                    self.get(place).await;
                }
                Workload::Mix(ratio) => match ratio.is_put(&mut self.random) {
                    true => self.put(place).await,
                    false => self.get(place).await,
                },
            }
            if self.is_alone() {
                return;
            }
        }
        if workload == Workload::PutsThenGets {
            for _ in 0..requests {
                let place = self.written_place();
                self.get(place).await;
                if self.is_alone() {
                    return;
                }
            }
        }
    }

    /// Whether this client should stop, because its last `MAX_UNREACHED` requests reached no node.
    pub(super) fn is_alone(&self) -> bool {
        self.unreached >= MAX_UNREACHED
    }

    fn any_place(&mut self) -> usize {
        (0..self.shared.keys.len()).choose(&mut self.random).expect("there is a key")
    }

    /// Picks a key that this client has written, or any key if there is none.
    fn written_place(&mut self) -> usize {
        match self.written.iter().choose(&mut self.random) {
            Some(place) => *place,
            None => self.any_place(),
        }
    }

    /// Returns a put whose value is unique in the run.
    fn next_put(&mut self) -> Command {
        self.values += 1;
        Command::Set(format!("{}-{}", self.number, self.values).into())
    }

    async fn put(&mut self, place: usize) {
        let put = self.next_put();
        self.perform(place, put, Some(RequestKind::Put)).await;
    }

    async fn get(&mut self, place: usize) {
        self.perform(place, Command::Get, Some(RequestKind::Get)).await;
    }

    /// Runs one request with all its attempts, and records it. It is counted unless `counted` is
    /// `None`.
    async fn perform(
        &mut self,
        place: usize,
        command: Command,
        counted: Option<RequestKind>,
    ) -> RequestOutcome {
        let shared = self.shared.clone();
        let key = &shared.keys[place];
        let entry = shared.recorder.borrow_mut().call(self.number, key, command.clone());
        let answer = self.ask(key, &command).await;
        let ending = answer.ending();
        self.unreached =
            if ending == RequestOutcome::ConnectionError { self.unreached + 1 } else { 0 };
        let mut recorder = shared.recorder.borrow_mut();
        let end = answer.end(recorder.now());
        recorder.close(&entry, end);
        if let Some(asked) = counted {
            recorder.count(&entry, asked, ending);
            shared.bar.inc(1);
        }
        if ending == RequestOutcome::Succeeded && !command.is_read() {
            self.written.insert(place);
        }
        ending
    }

    /// Retries until there is a response or an unknown outcome, or the attempts are used up.
    async fn ask(&mut self, key: &Key, command: &Command) -> AttemptResult {
        let mut node = self.shared.nodes.any(&mut self.random);
        let mut only_network = true;
        for attempt in 1..=MAX_ATTEMPTS {
            match self.attempt(node, key, command).await {
                AttemptResult::Refused { by_network } => only_network &= by_network,
                answer @ (AttemptResult::Seen(_) | AttemptResult::InDoubt) => return answer,
            }
            // The first retry is immediate, because the next node may well respond.
            if (2..MAX_ATTEMPTS).contains(&attempt) {
                tokio::time::sleep(PAUSE_AFTER_ERROR).await;
            }
            node = self.shared.nodes.after(node);
        }
        AttemptResult::Refused { by_network: only_network }
    }

    async fn attempt(&mut self, node: usize, key: &Key, command: &Command) -> AttemptResult {
        let connection = &mut self.connections[node];
        // `IndexOrder` says how the server numbers its changes. `Global` suits any server: it only
        // omits the index of a rejection, which suites ignore.
        let answer = perform(connection, key, command, IndexOrder::Global).await;
        answer.map_or_else(|error| self.not_answered(error), AttemptResult::Seen)
    }

    fn not_answered(&self, error: ClientError) -> AttemptResult {
        self.shared.recorder.borrow_mut().note_error(error.to_string());
        match &error.kind {
            _ if error.is_unknown() => AttemptResult::InDoubt,
            ErrorKind::BadBody(_) | ErrorKind::IsDirectory => AttemptResult::InDoubt,
            // Writes that may have arrived matched the first arm, so these are safe to retry.
            ErrorKind::Connect(_) | ErrorKind::Timeout(_) | ErrorKind::Closed(_) => {
                AttemptResult::Refused { by_network: true }
            }
            ErrorKind::Status { .. } => AttemptResult::Refused { by_network: false },
        }
    }
}

impl AttemptResult {
    fn ending(&self) -> RequestOutcome {
        match self {
            AttemptResult::Seen(seen) if seen.verdict == Some(Verdict::Done) => {
                RequestOutcome::Succeeded
            }
            AttemptResult::Seen(_) => RequestOutcome::Absent,
            AttemptResult::InDoubt => RequestOutcome::UnknownError,
            AttemptResult::Refused { by_network: true } => RequestOutcome::ConnectionError,
            AttemptResult::Refused { by_network: false } => RequestOutcome::FailedAfterManyAttempts,
        }
    }

    /// Converts the outcome for the history. `at` is the time of the response.
    fn end(self, at: u64) -> End {
        match self {
            AttemptResult::Seen(observation) => End::Returned { at, observation },
            AttemptResult::InDoubt => End::Unknown,
            AttemptResult::Refused { .. } => End::Failed,
        }
    }
}
