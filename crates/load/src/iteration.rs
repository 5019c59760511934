//! One iteration of a workload, which is a read followed by a write, and its outcomes.
//!
//! The load generator's clients repeat `count_up` to increment a counter, and its summary counts
//! the outcomes.

use std::fmt;

use client::{ClientError, ErrorKind};
use kv::{Command, Compare, Key, Verdict};

use crate::driver::Client;

/// How one iteration, a read and a write, ended.
pub type Iteration = Result<Success, Failure>;

/// The outcome of an iteration in which both requests got a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Success {
    /// The value was written.
    Wrote,
    /// The write's precondition failed, because another client wrote first.
    LostRace,
}

/// A failed iteration: whether its read or its write failed, and why.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// The request that failed.
    pub step: Step,
    /// Why the request failed.
    pub cause: Cause,
}

/// The two requests of an iteration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// The read of the current value.
    Read,
    /// The conditional write of the next value.
    Write,
}

/// Why a request failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Cause {
    /// There was no usable response.
    Client(ClientError),
    /// A key that belongs to one client was changed by someone else, or by
    /// an earlier write of unknown outcome.
    Conflict {
        /// The key whose conditional write was rejected.
        key: String,
    },
    /// The stored value cannot be incremented.
    NotACounter {
        /// The key that holds the unusable value.
        key: String,
    },
}

/// The category of a failure in the summary.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum FailureLabel {
    /// No connection could be opened.
    Connect,
    /// The connection broke.
    Closed,
    /// The request timed out.
    Timeout,
    /// The response had this HTTP error status.
    Status(u16),
    /// The response body was malformed.
    BadBody,
    /// A key that only one client writes was changed unexpectedly ([`Cause::Conflict`]).
    Conflict,
    /// The stored value could not be incremented ([`Cause::NotACounter`]).
    NotACounter,
}

impl Failure {
    /// Returns the category under which the summary counts this failure.
    pub(crate) fn label(&self) -> FailureLabel {
        match &self.cause {
            Cause::Client(error) => match error.kind {
                ErrorKind::Connect(_) => FailureLabel::Connect,
                ErrorKind::Closed(_) => FailureLabel::Closed,
                ErrorKind::Timeout(_) => FailureLabel::Timeout,
                ErrorKind::Status { status, .. } => FailureLabel::Status(status),
                ErrorKind::BadBody(_) | ErrorKind::IsDirectory => FailureLabel::BadBody,
            },
            Cause::Conflict { .. } => FailureLabel::Conflict,
            Cause::NotACounter { .. } => FailureLabel::NotACounter,
        }
    }

    /// Whether this is a network error, as opposed to an error response from the node.
    pub(crate) fn is_network(&self) -> bool {
        matches!(&self.cause, Cause::Client(error) if error.is_network())
    }

    /// True when the write may have taken effect.
    pub(crate) fn is_unknown(&self) -> bool {
        matches!(&self.cause, Cause::Client(error) if error.is_unknown())
    }

    /// Whether the request timed out.
    pub(crate) fn is_timeout(&self) -> bool {
        self.label() == FailureLabel::Timeout
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.step {
            Step::Read => f.write_str("read: ")?,
            Step::Write => f.write_str("write: ")?,
        }
        match &self.cause {
            Cause::Client(error) => error.fmt(f),
            Cause::Conflict { key } => write!(f, "{key} was changed by someone else"),
            Cause::NotACounter { key } => write!(f, "the value of {key} cannot be counted up"),
        }
    }
}

impl fmt::Display for FailureLabel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FailureLabel::Connect => f.pad("connect"),
            FailureLabel::Closed => f.pad("closed"),
            FailureLabel::Timeout => f.pad("timeout"),
            FailureLabel::Status(status) => f.pad(&format!("http {status}")),
            FailureLabel::BadBody => f.pad("bad body"),
            FailureLabel::Conflict => f.pad("conflict"),
            FailureLabel::NotACounter => f.pad("not a counter"),
        }
    }
}

impl Step {
    /// Returns a `map_err` adapter that attributes a client error to this step.
    pub(super) fn failed(self) -> impl Fn(ClientError) -> Failure {
        move |error| Failure { step: self, cause: Cause::Client(error) }
    }
}

/// Runs one iteration: reads a key and conditionally writes the next value, or `first` if the key
/// is absent. Another client may win the race.
pub(super) async fn count_up(
    client: &mut Client,
    key: &Key,
    first: &str,
    next: impl Fn(&str) -> Option<String>,
) -> Iteration {
    let read = client.perform(key, &Command::Get).await.map_err(Step::Read.failed())?.after;
    let command = match read.value.flatten() {
        None => Command::Create(first.to_owned().into()),
        Some(value) => {
            let Some(next) = std::str::from_utf8(&value).ok().and_then(next) else {
                let cause = Cause::NotACounter { key: key.to_string() };
                return Err(Failure { step: Step::Write, cause });
            };
            let compare = Compare { value: None, index: read.modified_index };
            Command::CompareAndSwap(compare, next.into())
        }
    };
    let written = client.perform(key, &command).await.map_err(Step::Write.failed())?;
    Ok(if written.verdict == Some(Verdict::Done) { Success::Wrote } else { Success::LostRace })
}
