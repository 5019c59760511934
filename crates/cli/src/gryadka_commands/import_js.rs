//! Imports the keys of Gryadka JS, the upstream JavaScript project.
//!
//! Its acceptors are read directly from Redis, so its proposers must be stopped. For each key, the
//! import takes the value with the highest ballot in a quorum, as a Gryadka JS proposer would. Only
//! absent keys are written, so an import can be repeated.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use acceptor_store::{OriginalAcceptor, OriginalRegister, RedisError};
use client::{ClientError, Connection, ErrorKind, Written};
use config::RedisAddress;
use kv::{Key, MAX_VALUE_BYTES};
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::cluster::ClusterHandle;
use crate::error::ControlError;
use crate::error::login::explain_v2;
use crate::output::say;
use crate::restore::missing_keys::MissingKeys;

/// The parameters of an import from Gryadka JS.
pub struct Import {
    /// All acceptors of the source cluster.
    pub acceptors: Vec<RedisAddress>,
    /// How many acceptors must respond. The default is a majority.
    pub quorum: Option<usize>,
    /// Whether this is a dry run, which writes nothing.
    pub is_dry: bool,
}

/// Why the value of a key is not imported.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
enum Skipped {
    #[error("no value was ever accepted for it")]
    Empty,
    #[error("its value is null, which is what an absent key has")]
    Null,
    #[error("invalid key name: {0}")]
    Name(String),
    #[error("the value is not in the format of Gryadka JS: {0}")]
    Value(String),
    #[error("value is {0} bytes; the limit is {MAX_VALUE_BYTES}")]
    TooLarge(usize),
    #[error("the ballot is not in the format of Gryadka JS")]
    Ballot,
    #[error("the source acceptors hold two values under the highest ballot")]
    TwoValues,
    #[error("the key exists with a different value, which is kept")]
    Differs,
}

impl Skipped {
    /// Whether skipping the key loses data that the source has.
    fn is_loss(&self) -> bool {
        !matches!(self, Skipped::Empty | Skipped::Null)
    }
}

/// The number of keys with each outcome.
#[derive(Default)]
struct Tally {
    imported: usize,
    /// The keys that already had the source's value.
    there: usize,
    skipped: usize,
    /// The skipped keys whose data the cluster lacks.
    lost: usize,
}

/// Each key of the source, with the value to import or the reason to skip it.
type Found = BTreeMap<Vec<u8>, Result<String, Skipped>>;

impl Import {
    /// Reads the source, writes to the nodes, and prints the skipped keys and a summary.
    pub(crate) async fn perform(
        self,
        cluster: &ClusterHandle,
        timeout: Duration,
    ) -> Result<(), ControlError> {
        let is_dry = self.is_dry;
        let found = tokio::task::spawn_blocking(move || self.read());
        let found = found.await.expect("reading does not panic")?;
        let mut nodes = cluster.connect(0, timeout).with_pin(cluster.pin());
        // Create the keys in restore batches if this user may send those, and otherwise one by one.
        let run = if is_dry { None } else { MissingKeys::start(cluster).await? };
        let created = match run {
            Some(run) => Some(create_missing(run, &mut nodes, &found).await?),
            None => None,
        };
        let count = found.len();
        let mut tally = Tally::default();
        for (name, value) in found {
            let name = String::from_utf8_lossy(&name).into_owned();
            let result = match value {
                Ok(_) if is_dry => Ok(true),
                Ok(value) => match &created {
                    Some(created) => {
                        compare(&mut nodes, &name, &value).await?.map(|()| created.contains(&name))
                    }
                    None => write(&mut nodes, &name, &value).await?,
                },
                Err(skipped) => Err(skipped),
            };
            match result {
                Ok(true) => tally.imported += 1,
                Ok(false) => tally.there += 1,
                Err(why) => {
                    tally.skipped += 1;
                    tally.lost += usize::from(why.is_loss());
                    say(&format!("skipped {name:?}: {why}"));
                }
            }
        }
        let Tally { imported, there, skipped, lost } = tally;
        let imported_how = if is_dry { "to import" } else { "imported" };
        say(&format!(
            "{count} keys: {imported} {imported_how}, {there} there already, {skipped} skipped"
        ));
        match lost {
            0 => Ok(()),
            lost => Err(ControlError::Refused(format!(
                "{lost} source keys are missing from the cluster or have a different value"
            ))),
        }
    }

    fn read(&self) -> Result<Found, ControlError> {
        let all: BTreeSet<String> = self.acceptors.iter().map(ToString::to_string).collect();
        let count = self.acceptors.len();
        if all.len() < count {
            return Err(ControlError::Arguments("an acceptor is named twice; name it once".into()));
        }
        let quorum = self.quorum.unwrap_or(count / 2 + 1);
        if !(1..=count).contains(&quorum) {
            return Err(ControlError::Arguments(format!(
                "a quorum of {quorum} among {count} acceptors; use 1 to {count}"
            )));
        }
        let mut keys = BTreeSet::new();
        let mut answering = Vec::new();
        for address in &self.acceptors {
            match open(address) {
                Ok((acceptor, fetched)) => {
                    say(&format!("{address}: {} keys", fetched.len()));
                    keys.extend(fetched);
                    answering.push(acceptor);
                }
                Err(error) => say(&format!("{address} is left out: {error}")),
            }
        }
        let silent = |answering: usize| {
            ControlError::NotNow(format!(
                "{answering} of {count} acceptors responded, but {quorum} are required; start them"
            ))
        };
        if answering.len() < quorum {
            return Err(silent(answering.len()));
        }
        let keys: Vec<Vec<u8>> = keys.into_iter().collect();
        let mut registers: Vec<Vec<OriginalRegister>> = vec![Vec::new(); keys.len()];
        let mut read = 0;
        for acceptor in &mut answering {
            match acceptor.read(&keys) {
                Ok(fetched) => {
                    read += 1;
                    let each = registers.iter_mut().zip(fetched);
                    each.for_each(|(known, register)| known.extend(register));
                }
                Err(error) => say(&format!("left out: {error}")),
            }
        }
        if read < quorum {
            return Err(silent(read));
        }
        let values = registers.into_iter().map(|registers| newest(&registers));
        let checked = |(name, value): (Vec<u8>, Result<String, Skipped>)| {
            let value = value.and_then(|value| check_name(&name).map(|()| value));
            (name, value)
        };
        Ok(keys.into_iter().zip(values).map(checked).collect())
    }
}

fn open(address: &RedisAddress) -> Result<(OriginalAcceptor, BTreeSet<Vec<u8>>), RedisError> {
    let mut acceptor = OriginalAcceptor::open(address.clone())?;
    let keys = acceptor.keys()?.into_iter().collect();
    Ok((acceptor, keys))
}

/// Creates the missing keys in batches, and returns their names.
async fn create_missing(
    run: MissingKeys,
    nodes: &mut Connection,
    found: &Found,
) -> Result<BTreeSet<String>, ControlError> {
    let mut missing = Vec::new();
    for (name, value) in found {
        let (Ok(name), Ok(value)) = (str::from_utf8(name), value) else { continue };
        let is_missing = match nodes.get(name).await {
            Err(error) if matches!(error.kind, ErrorKind::IsDirectory) => true,
            read => read.map_err(failed(name))?.is_none(),
        };
        missing.extend(is_missing.then_some((name, value.as_str())));
    }
    run.create(&missing).await?;
    Ok(missing.into_iter().map(|(name, _)| name.into()).collect())
}

/// Creates a key. Returns true if it was written, and false if it already had this value.
async fn write(
    nodes: &mut Connection,
    name: &str,
    value: &str,
) -> Result<Result<bool, Skipped>, ControlError> {
    if let Written::Done { .. } = nodes.create(name, value).await.map_err(failed(name))? {
        return Ok(Ok(true));
    }
    Ok(compare(nodes, name, value).await?.map(|()| false))
}

/// Checks that a key has this value. The inner error skips the key; the outer ends the import.
async fn compare(
    nodes: &mut Connection,
    name: &str,
    value: &str,
) -> Result<Result<(), Skipped>, ControlError> {
    let node = nodes.get(name).await.map_err(failed(name))?;
    Ok(node.filter(|node| node.value == value).map(drop).ok_or(Skipped::Differs))
}

fn failed(name: &str) -> impl Fn(ClientError) -> ControlError {
    move |error| {
        let error = explain_v2(error);
        ControlError::NotNow(format!(
            "key {name:?}: {error}; imported keys are kept: rerun the command to resume"
        ))
    }
}

/// Returns the value with the highest ballot, converted for this cluster.
fn newest(registers: &[OriginalRegister]) -> Result<String, Skipped> {
    let ballots = registers.iter().map(|register| register.ballot.as_ref());
    let ballots: Vec<_> = ballots.collect::<Option<_>>().ok_or(Skipped::Ballot)?;
    let highest = *ballots.iter().max().ok_or(Skipped::Empty)?;
    if !ballots.iter().all(|ballot| ballot.is_like(highest)) {
        return Err(Skipped::Ballot);
    }
    if highest.is_zero() {
        return Err(Skipped::Empty);
    }
    let mut of_highest = registers.iter().filter(|each| each.ballot.as_ref() == Some(highest));
    let first = of_highest.next().expect("the highest is one of them");
    if of_highest.any(|other| other.value != first.value) {
        return Err(Skipped::TwoValues);
    }
    let value = convert(&first.value)?;
    if value.len() > MAX_VALUE_BYTES {
        return Err(Skipped::TooLarge(value.len()));
    }
    Ok(value)
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Stored<'a> {
    #[serde(borrow, default)]
    value: Option<&'a RawValue>,
}

/// The record that the etcd-like server of Gryadka JS stores for a key.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct EtcdLike {
    #[serde(rename = "created")]
    _created: u64,
    #[serde(rename = "modified")]
    _modified: u64,
    value: String,
}

/// Converts the text stored in Redis. JSON is kept verbatim, so `/change` returns it unchanged.
/// A record of the etcd-like server is reduced to the value that its clients see.
fn convert(text: &[u8]) -> Result<String, Skipped> {
    let stored: Result<Stored, _> = serde_json::from_slice(text);
    let stored = stored.map_err(|error| Skipped::Value(error.to_string()))?;
    let json = stored.value.map(RawValue::get).filter(|json| *json != "null");
    let json = json.ok_or(Skipped::Null)?;
    Ok(match serde_json::from_str::<EtcdLike>(json) {
        Ok(kept) => kept.value,
        Err(_) => json.to_owned(),
    })
}

/// Rejects names that the APIs would normalize, because they would then address a different key.
fn check_name(name: &[u8]) -> Result<(), Skipped> {
    let named = |why: &str| Skipped::Name(why.to_owned());
    let text = std::str::from_utf8(name).map_err(|_| named("it is not UTF-8"))?;
    Key::try_from(text).map_err(|bad| Skipped::Name(bad.to_string()))?;
    match text.split('/').any(|part| matches!(part, "" | "." | "..")) {
        true => Err(named("it has empty, . or .. parts")),
        false => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use acceptor_store::OriginalBallot;

    use std::assert_matches;

    use super::*;

    fn register(counter: u64, id: &str, value: &str) -> OriginalRegister {
        let ballot = Some(OriginalBallot::Ballot(counter, id.into()));
        OriginalRegister { ballot, value: value.into() }
    }

    #[test]
    fn the_value_of_the_highest_ballot_is_taken() {
        let (old, new) = (r#"{"value":{"ver":1,"val":1}}"#, r#"{"value":{"ver":2,"val":3}}"#);
        let taken = Ok(r#"{"ver":2,"val":3}"#.to_owned());
        for registers in [
            vec![register(9, "p1", old), register(10, "p1", new)],
            vec![register(10, "p2", new), register(10, "p1", old), register(0, "", "")],
            vec![register(10, "p2", new), register(10, "p2", new)],
        ] {
            assert_eq!(newest(&registers), taken);
        }
        for (registers, why) in [
            (vec![], Skipped::Empty),
            (vec![register(0, "", ""), register(0, "", "")], Skipped::Empty),
            (vec![register(3, "p", old), register(3, "p", new)], Skipped::TwoValues),
            (vec![OriginalRegister { ballot: None, value: old.into() }], Skipped::Ballot),
        ] {
            assert_eq!(newest(&registers), Err(why));
        }
    }

    #[test]
    fn values_become_what_the_clients_of_either_server_know() {
        for (stored, value) in [
            (r#"{"value":{"ver":3,"val":[1, 2]}}"#, r#"{"ver":3,"val":[1, 2]}"#),
            (r#"{"value":{"created":0,"modified":7,"value":"a \"b\""}}"#, r#"a "b""#),
            (r#"{"value":"text"}"#, r#""text""#),
            (r#"{"value":0}"#, "0"),
        ] {
            assert_eq!(convert(stored.as_bytes()), Ok(value.to_owned()));
        }
        for null in [r#"{"value":null}"#, "{}"] {
            assert_eq!(convert(null.as_bytes()), Err(Skipped::Null));
        }
        for bad in ["", "7", r#"{"value":1"#, r#"{"value":1,"more":2}"#] {
            assert_matches!(convert(bad.as_bytes()), Err(Skipped::Value(_)), "{bad}");
        }
    }

    #[test]
    fn a_name_that_would_become_another_key_is_skipped() {
        for name in ["key1", "a/b", "a.b/..c"] {
            assert_eq!(check_name(name.as_bytes()), Ok(()));
        }
        for name in [&b""[..], b"/a", b"a//b", b"a/../b", b"a/", b"\xff"] {
            assert_matches!(check_name(name), Err(Skipped::Name(_)), "{name:?}");
        }
    }
}
