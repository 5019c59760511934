//! A `Candidate` is an operation on one key, with the facts that the search can derive from its
//! command and its response beforehand: the value that it must have found, and the value that it
//! may have written. A value of `None` means that the key is absent.
//!
//! The search (`search.rs`) looks for a linearization: an order of the operations that explains
//! their responses. It uses these facts to abandon an order early. An `Observation` is what a
//! response revealed, including its `Verdict`, which is `Done` unless a precondition failed. An
//! *index* is the version number of a change. Values are interned, so `needs` and `makes` hold
//! their numbers.

use std::collections::HashMap;

use bytes::Bytes;
use kv::{Command, Outcome, Verdict};

use super::history::{End, Observation, Operation};

/// The value that an operation may write.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Makes<T> {
    Nothing,
    /// The operation writes this value, if it takes effect.
    Value(T),
    /// A value that depends on the previous state.
    Anything,
}

/// An operation, with facts that are computed before the search.
pub struct Candidate<'a> {
    pub operation: &'a Operation,
    /// What its client observed; `None` if the outcome is unknown.
    pub observation: Option<&'a Observation>,
    /// When it returned, or `u64::MAX` if the outcome is unknown.
    pub returned: u64,
    /// The key's modified index before the operation, if the response showed it.
    pub before_index: Option<u64>,
    /// The value that the key must hold before the operation, if known, as its number.
    pub needs: Option<usize>,
    pub makes: Makes<usize>,
    /// The key's modified index after the operation, if the response showed it.
    pub after_index: Option<u64>,
    /// The closest earlier operation with the same command, if both outcomes are unknown. The two
    /// are interchangeable, so the search tries this one only after its twin.
    pub twin: Option<usize>,
}

impl<'a> Candidate<'a> {
    /// `values` gives each distinct value a number, and is extended by the new ones.
    pub fn of(
        operation: &'a Operation,
        values: &mut HashMap<Option<Bytes>, usize>,
    ) -> Candidate<'a> {
        let mut number = |value: Option<Bytes>| {
            let next = values.len();
            *values.entry(value).or_insert(next)
        };
        let (observation, returned) = match &operation.end {
            End::Returned { at, observation } => (Some(observation), *at),
            End::Unknown | End::Failed => (None, u64::MAX),
        };
        let needs = observation.and_then(|seen| value_found(&operation.command, seen));
        let before_index = observation.and_then(|seen| seen.before.modified_index);
        let makes = match made(&operation.command, observation) {
            Makes::Nothing => Makes::Nothing,
            Makes::Anything => Makes::Anything,
            Makes::Value(value) => Makes::Value(number(value)),
        };
        let needs = needs.map(number);
        let after_index = observation.and_then(|seen| seen.after.modified_index);
        let twin = None;
        Candidate {
            operation,
            observation,
            returned,
            before_index,
            needs,
            makes,
            after_index,
            twin,
        }
    }

    pub fn agrees_with(&self, outcome: &Outcome) -> bool {
        self.observation.is_none_or(|observation| observation.agrees_with(outcome))
    }

    /// Whether the observation proves that the operation changed nothing. A delete without such
    /// proof may be a no-op at this position but change the key at another.
    pub fn changes_nothing(&self) -> bool {
        let Some(seen) = self.observation else { return false };
        let indices = (seen.before.modified_index, seen.after.modified_index);
        self.operation.command.is_read()
            || seen.verdict.is_some_and(|verdict| verdict != Verdict::Done)
            || indices.0.is_some() && indices.0 == indices.1
    }

    /// Whether the command compares an index, or its response showed one.
    pub fn sees_indices(&self) -> bool {
        let compares = match &self.operation.command {
            Command::CompareAndSwap(compare, _) | Command::CompareAndDelete(compare) => {
                compare.index.is_some()
            }
            Command::Get
            | Command::Set(_)
            | Command::Create(_)
            | Command::Update(_)
            | Command::Delete
            | Command::Add(_)
            | Command::WriteVersion(_) => false,
        };
        let shows = |seen: &Observation| seen.before.has_index() || seen.after.has_index();
        compares || self.observation.is_some_and(shows)
    }
}

/// The value that a command must have found to produce the observed response.
fn value_found(command: &Command, seen: &Observation) -> Option<Option<Bytes>> {
    if let Some(value) = &seen.before.value {
        return Some(value.clone());
    }
    match command {
        Command::Get => seen.after.value.clone(),
        Command::CompareAndSwap(compare, _) | Command::CompareAndDelete(compare)
            if seen.verdict == Some(Verdict::Done) =>
        {
            compare.value.clone().map(Some)
        }
        _ => None,
    }
}

/// Returns the value that a command may write, given its observed response. `None` is a deletion.
fn made(command: &Command, seen: Option<&Observation>) -> Makes<Option<Bytes>> {
    if seen.and_then(|seen| seen.verdict).is_some_and(|verdict| verdict != Verdict::Done) {
        return Makes::Nothing;
    }
    match command {
        Command::Get => Makes::Nothing,
        Command::Set(value)
        | Command::Create(value)
        | Command::Update(value)
        | Command::CompareAndSwap(_, value) => Makes::Value(Some(value.clone())),
        Command::Delete | Command::CompareAndDelete(_) => Makes::Value(None),
        // This command stores a JSON pair of a version and a value, with the version incremented.
        Command::WriteVersion(pair) => {
            pair.next().map_or(Makes::Nothing, |next| Makes::Value(Some(next)))
        }
        Command::Add(_) => {
            seen.and_then(|seen| seen.after.value.clone()).map_or(Makes::Anything, Makes::Value)
        }
    }
}
