//! Records the clients' requests, with their results and latencies.
//!
//! A *suite* (`perseus suite`) sends a fixed number of puts and gets to a running cluster, and
//! checks the results. Its clients record each request with `call` and `close`, in a per-key
//! `History` for the linearizability check. `count` also adds it to the statistics, which leave out
//! the requests that prepare a run. A *dynamic* suite also kills and revives nodes.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use kv::{Command, Key};
use linearizability::{End, History, OperationId};
use tokio::time::Instant;

/// The kind of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RequestKind {
    /// A put, which sets a key to a value that is unique in the run.
    Put,
    /// A get, which reads a key's value.
    Get,
}

/// How a request ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RequestOutcome {
    /// A put succeeded, or a get returned a value.
    Succeeded,
    /// A get found that the key does not exist.
    Absent,
    /// A put has an unknown outcome, or a response was unusable.
    UnknownError,
    /// No attempt reached a node.
    ConnectionError,
    /// The attempts were used up, and at least one was rejected by a node.
    FailedAfterManyAttempts,
}

/// One request, all its attempts included.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sample {
    /// Whether the request was a put or a get.
    pub asked: RequestKind,
    /// How the request ended, after all its attempts.
    pub ending: RequestOutcome,
    /// The start time, relative to the recorder's creation.
    pub began: Duration,
    /// The time from the start of the first attempt to the end of the last, including pauses.
    pub took: Duration,
}

/// An event in a dynamic suite, such as the kill of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mark {
    /// The time, relative to the recorder's creation.
    pub at: Duration,
    /// The event's label in the plot, such as `killed p1`.
    pub what: String,
}

/// A handle on a request in flight.
pub(super) struct Entry {
    key: Key,
    id: OperationId,
    began: Duration,
}

/// The histories, latencies and events of a run.
#[derive(Debug)]
pub struct Recorder {
    opened: Instant,
    histories: BTreeMap<Key, History>,
    samples: Vec<Sample>,
    marks: Vec<Mark>,
    last_error: Option<String>,
}

/// A recorder that the clients of one thread share.
pub(super) type SharedRecorder = Rc<RefCell<Recorder>>;

impl Recorder {
    /// Creates an empty recorder whose clock starts now.
    pub(super) fn open() -> Recorder {
        let (histories, samples, marks, last_error) = Default::default();
        Recorder { opened: Instant::now(), histories, samples, marks, last_error }
    }

    /// Records an invocation. Its outcome counts as unknown until `close` is called.
    pub(super) fn call(&mut self, client: u64, key: &Key, command: Command) -> Entry {
        let began = self.opened.elapsed();
        let history = self.histories.entry(key.clone()).or_default();
        let id = history.call(client, key.clone(), command, nanoseconds(began));
        Entry { key: key.clone(), id, began }
    }

    /// The current time on the histories' clock, in nanoseconds.
    pub(super) fn now(&self) -> u64 {
        nanoseconds(self.opened.elapsed())
    }

    pub(super) fn close(&mut self, entry: &Entry, end: End) {
        self.histories.get_mut(&entry.key).expect("it was called").end(entry.id, end);
    }

    /// Adds a request to the suite's samples.
    pub(super) fn count(&mut self, entry: &Entry, asked: RequestKind, ending: RequestOutcome) {
        let took = self.opened.elapsed() - entry.began;
        self.samples.push(Sample { asked, ending, began: entry.began, took });
    }

    /// Records an event that has just happened to a node.
    pub(super) fn mark(&mut self, what: String) {
        self.marks.push(Mark { at: self.opened.elapsed(), what });
    }

    pub(super) fn note_error(&mut self, error: String) {
        self.last_error = Some(error);
    }

    /// The error of the most recent failed attempt.
    pub(crate) fn last_error(&self) -> Option<&str> {
        self.last_error.as_deref()
    }

    /// The history of each key.
    pub(crate) fn histories(&self) -> &BTreeMap<Key, History> {
        &self.histories
    }

    /// The keys that any client has tried to write.
    pub(super) fn written(&self) -> impl Iterator<Item = &Key> {
        let is_written = |history: &History| {
            history.operations().iter().any(|operation| !operation.command.is_read())
        };
        self.histories.iter().filter(move |(_, history)| is_written(history)).map(|(key, _)| key)
    }

    /// The requests in the order in which they ended.
    pub fn samples(&self) -> &[Sample] {
        &self.samples
    }

    /// The kills and revivals of nodes.
    pub fn marks(&self) -> &[Mark] {
        &self.marks
    }
}

fn nanoseconds(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).expect("a run is shorter than five centuries")
}
