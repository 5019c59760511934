//! The responses that clients get: an outcome or a listing, with its index.

use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::{ByteSize, Key, Outcome, Record, RequestError, Verdict};

/// The position of an entry in a replicated log.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LogPosition {
    /// The entry's index.
    pub index: u64,
    /// The term of the leader that appended it.
    pub term: u64,
}

/// The outcome of a command, and its position in the order of changes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct KeyResponse {
    /// The record before and after the command.
    pub outcome: Outcome,
    /// The highest modified index that the command could see: of all keys under Raft, which orders
    /// them together, and of this key only under CASPaxos.
    pub index: u64,
    /// The replica's log position, if the protocol has a log.
    pub position: Option<LogPosition>,
}

/// The live records under a prefix, in key order.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KeyListing {
    /// Each live key with its record, in key order.
    pub records: Vec<(Key, Record)>,
    /// The highest modified index that the listing could see, as in [`KeyResponse`]. If the
    /// protocol orders each key independently, it is the highest modified index among the records.
    pub index: u64,
    /// The replica's position in the Raft log. `None` if the protocol has no log.
    pub position: Option<LogPosition>,
}

impl KeyListing {
    /// The size of a key in a listing: the bytes of its name and value, plus 64.
    pub fn entry_bytes(key: &Key, record: &Record) -> usize {
        64 + key.as_str().len() + record.size_bytes()
    }
}

impl KeyResponse {
    /// Turns the verdicts that reject a request ID into errors.
    pub fn unless_refused(self) -> Result<KeyResponse, RequestError> {
        match self.outcome.verdict {
            Verdict::IdReused => Err(RequestError::IdReused),
            Verdict::Superseded => Err(RequestError::Superseded),
            Verdict::Done
            | Verdict::NotFound
            | Verdict::AlreadyExists
            | Verdict::CompareFailed
            | Verdict::NotANumber => Ok(self),
        }
    }
}

/// How much a listing has to find.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Scope {
    /// Every live record.
    All,
    /// Only whether a live record may exist. The listing stops at the first candidate.
    Any,
}

/// The consistency level of a read.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Consistency {
    /// The read sees every write that was acknowledged before it began.
    #[default]
    Linearizable,
    /// The read sees the node's local state, which may be out of date.
    Stale,
}

/// The error for a string that is not a [`Consistency`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the consistency of a read is linearizable or stale")]
pub struct BadConsistency;

impl FromStr for Consistency {
    type Err = BadConsistency;

    fn from_str(text: &str) -> Result<Self, BadConsistency> {
        match text {
            "linearizable" => Ok(Consistency::Linearizable),
            "stale" => Ok(Consistency::Stale),
            _ => Err(BadConsistency),
        }
    }
}
