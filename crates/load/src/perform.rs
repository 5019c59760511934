//! Runs a command over the v2 API, and turns the response into an `Observation`.

use client::{ClientError, Conflict, ConflictReason, Connection, Expected, KeyNode, Written};
use kv::{Command, Compare, Key, Verdict};
use linearizability::{IndexOrder, Observation, Seen};

/// Runs a command on a server. Panics if the v2 API lacks the command. `order` is how the server
/// assigns indices.
pub async fn perform(
    connection: &mut Connection,
    key: &Key,
    command: &Command,
    order: IndexOrder,
) -> Result<Observation, ClientError> {
    let key = key.as_str();
    let written = match command {
        Command::Get => return connection.get(key).await.map(read),
        Command::Set(value) => connection.set(key, value).await?,
        Command::Create(value) => connection.create(key, value).await?,
        Command::Update(value) => connection.update(key, value).await?,
        Command::CompareAndSwap(compare, value) => {
            connection.compare_and_swap(key, expected(compare), value).await?
        }
        Command::Delete => connection.delete(key).await?,
        Command::CompareAndDelete(compare) => {
            connection.compare_and_delete(key, expected(compare)).await?
        }
        Command::Add(_) | Command::WriteVersion(_) => panic!("{command:?} is not in the v2 API"),
    };
    let (verdict, index) = match written {
        Written::Done { before, after } => {
            let mut after = seen(Some(after));
            if matches!(command, Command::Delete | Command::CompareAndDelete(_)) {
                after.value = Some(None);
            }
            return Ok(Observation { verdict: Some(Verdict::Done), before: seen(before), after });
        }
        Written::NotFound { index } => (Verdict::NotFound, index),
        Written::Conflict(Conflict { reason, index, .. }) => match reason {
            ConflictReason::Exists => (Verdict::AlreadyExists, index),
            ConflictReason::CompareFailed => (Verdict::CompareFailed, index),
        },
    };
    let modified_index = match order {
        IndexOrder::PerKey => Some(index),
        // Ignore the error's index: with one shared counter, it may belong to another key.
        IndexOrder::Global => None,
    };
    let after = Seen { modified_index, ..Seen::default() };
    Ok(Observation { verdict: Some(verdict), after, ..Observation::default() })
}

fn expected(compare: &Compare) -> Expected<'_> {
    match (compare.index, compare.value.as_deref()) {
        (Some(index), Some(value)) => Expected::Both { index, value },
        (None, Some(value)) => Expected::Value(value),
        (index, None) => Expected::Index(index.unwrap_or(0)),
    }
}

/// The observation of a get, in which the record is the same before and after.
fn read(node: Option<KeyNode>) -> Observation {
    let verdict = if node.is_some() { Verdict::Done } else { Verdict::NotFound };
    let seen = seen(node);
    Observation { verdict: Some(verdict), before: seen.clone(), after: seen }
}

/// Converts a node in a response. An absent key has no observed indices.
fn seen(node: Option<KeyNode>) -> Seen {
    let Some(node) = node else { return Seen { value: Some(None), ..Seen::default() } };
    Seen {
        value: Some(Some(node.value.into())),
        created_index: Some(node.created_index),
        modified_index: Some(node.modified_index),
    }
}
