//! Histories: the operations that clients invoked, their times, and their observed results.
//!
//! Tests record a `History`, and `check` compares it with a sequential model of each key. The
//! model's state is a `Record`: the value, and the *indices* (version numbers) of the key's
//! creation and of its last change. An `Outcome` is the model's full result, of which a response
//! may reveal only a part.

use std::collections::BTreeMap;
use std::fmt;

use bytes::Bytes;
use kv::{Command, Key, Outcome, Record, Verdict};

/// How a server assigns indices to changes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum IndexOrder {
    /// Each key has its own counter, which starts at 1 and has no gaps.
    PerKey,
    /// All keys share one counter, which each change increments, as in etcd.
    Global,
}

/// The fields of a record that a client observed. A field is `None` if the response omitted it.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Seen {
    /// The value that the client saw. `Some(None)` means that the key was absent.
    pub value: Option<Option<Bytes>>,
    /// The index at which the key was last created. It changes if the key is deleted and set again.
    pub created_index: Option<u64>,
    /// The index of the last modification.
    pub modified_index: Option<u64>,
}

impl Seen {
    /// Whether `record` matches every observed field.
    pub fn agrees_with(&self, record: &Record) -> bool {
        self.value.as_ref().is_none_or(|value| *value == record.value)
            && self.created_index.is_none_or(|index| index == record.created_index)
            && self.modified_index.is_none_or(|index| index == record.modified_index)
    }

    /// Whether either index was observed.
    pub(crate) fn has_index(&self) -> bool {
        self.created_index.is_some() || self.modified_index.is_some()
    }
}

impl From<&Record> for Seen {
    fn from(record: &Record) -> Self {
        Seen {
            value: Some(record.value.clone()),
            created_index: Some(record.created_index),
            modified_index: Some(record.modified_index),
        }
    }
}

impl fmt::Display for Seen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.value {
            None => f.write_str("?")?,
            Some(None) => f.write_str("absent")?,
            Some(Some(value)) => write!(f, "{:?}", String::from_utf8_lossy(value))?,
        }
        match (self.created_index, self.modified_index) {
            (Some(created), Some(modified)) => write!(f, "@{created}..{modified}"),
            (None, Some(modified)) => write!(f, "@{modified}"),
            (_, None) => Ok(()),
        }
    }
}

/// The parts of a command's outcome that its response revealed.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Observation {
    /// Whether the command took effect; `None` if the response did not say.
    pub verdict: Option<Verdict>,
    /// The observed record before the command.
    pub before: Seen,
    /// The observed record after the command.
    pub after: Seen,
}

impl Observation {
    /// Whether this observation is consistent with `outcome`.
    pub fn agrees_with(&self, outcome: &Outcome) -> bool {
        self.verdict.is_none_or(|verdict| verdict == outcome.verdict)
            && self.before.agrees_with(&outcome.before)
            && self.after.agrees_with(&outcome.after)
    }
}

impl From<&Outcome> for Observation {
    fn from(outcome: &Outcome) -> Self {
        let (before, after) = (Seen::from(&outcome.before), Seen::from(&outcome.after));
        Observation { verdict: Some(outcome.verdict), before, after }
    }
}

impl fmt::Display for Observation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.verdict {
            None => f.write_str("?")?,
            Some(verdict) => write!(f, "{verdict:?}")?,
        }
        write!(f, " {} -> {}", self.before, self.after)
    }
}

/// How an operation ended.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum End {
    /// The operation returned a result.
    Returned {
        /// The time of the response.
        at: u64,
        /// What the response revealed, which the model's result must match.
        observation: Observation,
    },
    /// There was no response, or it reported an unknown outcome. The operation may take effect
    /// once, at any time after the call, or never.
    Unknown,
    /// The response guaranteed that the operation had no effect and never will.
    Failed,
}

/// One operation of one client on one key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Operation {
    /// The client's ID, which is used only in reports.
    pub client: u64,
    /// The key that the operation read or wrote. Each key's operations are checked separately.
    pub key: Key,
    /// The read or write that the client requested, which the checker replays on its model.
    pub command: Command,
    /// The invocation time, on any monotonic scale.
    pub called: u64,
    /// Whether the operation returned a result, definitely failed, or has an unknown outcome.
    pub end: End,
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Operation { client, command, called, end, .. } = self;
        match end {
            End::Returned { at, observation } => {
                write!(f, "client {client} [{called}, {at}] {command:?} = {observation}")
            }
            End::Unknown => write!(f, "client {client} [{called}, ?] {command:?} = unknown"),
            End::Failed => write!(f, "client {client} [{called}, ?] {command:?} = failed"),
        }
    }
}

/// Identifies an operation in a [`History`], so that its end can be recorded.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct OperationId(usize);

/// The operations of all clients on all keys.
#[derive(Clone, Debug, Default)]
pub struct History {
    pub(super) operations: Vec<Operation>,
}

impl History {
    /// Records an invocation. Its outcome counts as unknown until `end` is called.
    pub fn call(&mut self, client: u64, key: Key, command: Command, at: u64) -> OperationId {
        let end = End::Unknown;
        self.operations.push(Operation { client, key, command, called: at, end });
        OperationId(self.operations.len() - 1)
    }

    /// Records how an operation ended.
    pub fn end(&mut self, id: OperationId, end: End) {
        self.operations[id.0].end = end;
    }

    /// All operations, in the order in which they were recorded.
    pub fn operations(&self) -> &[Operation] {
        &self.operations
    }

    /// Groups the operations by key. Linearizability is local: a history is linearizable exactly
    /// when each key's history is.
    pub fn by_key(&self) -> BTreeMap<&Key, Vec<&Operation>> {
        let mut keys: BTreeMap<&Key, Vec<&Operation>> = BTreeMap::new();
        for operation in &self.operations {
            keys.entry(&operation.key).or_default().push(operation);
        }
        keys
    }
}

#[cfg(test)]
mod tests {
    use kv::apply;

    use super::*;

    #[test]
    fn an_observation_asks_only_for_what_it_shows() {
        let set = apply(&Record::default(), &Command::Set("a".into()), 1);
        let update = apply(&set.after, &Command::Update("b".into()), 2);
        for outcome in [&set, &update] {
            assert!(Observation::from(outcome).agrees_with(outcome));
            assert!(Observation::default().agrees_with(outcome));
        }
        assert!(!Observation::from(&set).agrees_with(&update));
        let value = |text: &'static str| Seen { value: Some(Some(text.into())), ..Seen::default() };
        let shown = Observation { after: value("b"), ..Observation::default() };
        assert!(shown.agrees_with(&update) && !shown.agrees_with(&set));
        let absent = Seen { value: Some(None), ..Seen::default() };
        let shown = Observation { before: absent, ..Observation::default() };
        assert!(shown.agrees_with(&set) && !shown.agrees_with(&update));
    }
}
