//! The per-key table of recent requests, which deduplicates retries.
//!
//! The table is replicated, so a client can retry through any node. On CASPaxos it is part of the
//! value, because both must be committed together. On Raft it is a separate record, which other
//! commands need not read.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::{Command, Outcome, Record, RequestId, Submission, Verdict, apply};

/// The most recent requests with an ID that changed a key or tried to.
///
/// At most [`RequestTable::MAX_REQUESTS`] are kept, and the oldest is evicted first. A client that
/// numbers its requests, with IDs of the form `CLIENT:NUMBER`, has only one entry: its latest.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct RequestTable {
    requests: Vec<AppliedRequest>,
}

/// An applied request and the key's record before it. The resulting record is not stored: a retry
/// contains the command again, so the result can be recomputed.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct AppliedRequest {
    id: RequestId,
    /// A hash of the command, which detects a reused ID.
    fingerprint: u64,
    verdict: Verdict,
    /// The previous record. A value longer than [`RequestTable::MAX_VALUE_BYTES`] is left empty.
    before: Record,
    /// The modified index after the request.
    modified_index: u64,
}

impl RequestTable {
    /// How many requests are remembered.
    pub const MAX_REQUESTS: usize = 64;
    /// The longest value that is remembered, in bytes.
    pub const MAX_VALUE_BYTES: usize = 1024;

    /// True when nothing is remembered.
    pub fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    /// An upper bound on the table's encoded size, in bytes.
    pub fn size_bytes(&self) -> usize {
        const OVERHEAD_BYTES: usize = 64;
        let size = |request: &AppliedRequest| {
            let value_bytes = request.before.value.as_ref().map_or(0, Bytes::len);
            OVERHEAD_BYTES + request.id.as_str().len() + value_bytes
        };
        self.requests.iter().map(size).sum()
    }

    /// Returns the first outcome of a retried request, or a verdict that rejects its ID. Returns
    /// `None` if the request must be applied. `record` is the key's current record.
    pub fn recall(&self, record: &Record, submission: &Submission) -> Option<Outcome> {
        let id = submission.id_to_remember()?;
        let known = &self.requests[self.position_of(id)?];
        let refused = |verdict| Outcome { verdict, before: record.clone(), after: record.clone() };
        Some(match (id.client_and_number(), known.id.client_and_number()) {
            (Some((_, number)), Some((_, newest))) if number > newest => return None,
            (Some((_, number)), Some((_, newest))) if number < newest => {
                refused(Verdict::Superseded)
            }
            (_, _) if known.fingerprint == fingerprint(&submission.command) => {
                known.outcome(&submission.command)
            }
            (_, _) => refused(Verdict::IdReused),
        })
    }

    /// Records the outcome of a write that has a request ID.
    pub fn remember(&mut self, submission: &Submission, outcome: &Outcome) {
        let Some(id) = submission.id_to_remember() else { return };
        if let Some(position) = self.position_of(id) {
            self.requests.remove(position);
        }
        if self.requests.len() >= Self::MAX_REQUESTS {
            self.requests.remove(0);
        }
        let mut before = outcome.before.clone();
        before.value = before.value.map(|value| {
            // Copy the value, because a slice would keep its whole buffer alive.
            if value.len() > Self::MAX_VALUE_BYTES {
                Bytes::new()
            } else {
                Bytes::copy_from_slice(&value)
            }
        });
        self.requests.push(AppliedRequest {
            id: id.clone(),
            fingerprint: fingerprint(&submission.command),
            verdict: outcome.verdict,
            before,
            modified_index: outcome.after.modified_index,
        });
    }

    /// Finds the entry of this request, or of another request from the same client.
    fn position_of(&self, id: &RequestId) -> Option<usize> {
        match id.client() {
            None => self.requests.iter().position(|request| request.id == *id),
            client => self.requests.iter().position(|request| request.id.client() == client),
        }
    }
}

impl AppliedRequest {
    fn outcome(&self, command: &Command) -> Outcome {
        let before = self.before.clone();
        let after = if self.modified_index == before.modified_index {
            before.clone()
        } else {
            apply(&before, &without_condition(command, &before), self.modified_index).after
        };
        Outcome { verdict: self.verdict, before, after }
    }
}

/// Returns a command with the same effect but no comparison, which could fail on replay because the
/// table does not keep long previous values. For the same reason, a command that computed its
/// result from a long value could not be replayed: the table would have to store that result.
fn without_condition(command: &Command, before: &Record) -> Command {
    match command {
        Command::CompareAndSwap(_, value) => Command::Update(value.clone()),
        Command::CompareAndDelete(_) => Command::Delete,
        Command::WriteVersion(pair) => match pair.next() {
            Some(value) if before.is_live() => Command::Update(value),
            Some(value) => Command::Create(value),
            None => command.clone(),
        },
        Command::Get
        | Command::Set(_)
        | Command::Create(_)
        | Command::Update(_)
        | Command::Delete
        | Command::Add(_) => command.clone(),
    }
}

fn fingerprint(command: &Command) -> u64 {
    let bytes = postcard::to_vec(command).expect("encoding into memory cannot fail");
    xxh3_64(&bytes)
}
