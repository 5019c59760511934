//! The commands that operate on a single key's *record*: its value, and the indices of its creation
//! and last modification. `apply.rs` executes them.

use bytes::Bytes;
use health::capacity::{Cost, Effect};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

/// An operation on a single key.
///
/// The Raft log and calls between nodes encode a variant by its position. Add new variants at the
/// end, gated by a new `identity::FeatureLevel`.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Command {
    /// Reads the record. The `read` and `id` functions of Gryadka JS (the JavaScript implementation
    /// of CASPaxos) both map to this command.
    Get,
    /// Writes the value unconditionally, and resets the key's created index.
    Set(Bytes),
    /// Writes the value if the key is absent.
    Create(Bytes),
    /// Writes the value if the key is present.
    Update(Bytes),
    /// Writes the value if the key is present and compares equal.
    CompareAndSwap(Compare, Bytes),
    /// Removes the key if it is present.
    Delete,
    /// Removes the key if it is present and compares equal.
    CompareAndDelete(Compare),
    /// Adds to the decimal integer in the value; an absent key counts as 0. No API exposes this
    /// command: the simulators use it for counters.
    Add(i64),
    /// The `write` function of Gryadka JS: if the stored version equals the given one, stores the
    /// value under the next version. Otherwise nothing changes. An absent key has version 0.
    WriteVersion(VersionedJson),
}

impl Command {
    /// True when the command never changes the record.
    pub fn is_read(&self) -> bool {
        matches!(self, Command::Get)
    }

    /// Estimates the memory and quota that the command needs, for a key of `name_bytes` bytes.
    pub fn cost(&self, name_bytes: usize) -> Cost {
        match self {
            // `Frees` is the effect of any command that adds no data, including a read.
            Command::Get => Cost::of(Effect::Frees),
            Command::Delete | Command::CompareAndDelete(_) => Cost::dead_register(name_bytes),
            Command::Update(_) | Command::CompareAndSwap(..) => Cost::of(Effect::Adds),
            Command::Set(_) | Command::Create(_) | Command::Add(_) | Command::WriteVersion(_) => {
                Cost::key(name_bytes)
            }
        }
    }

    /// The size in bytes of the command's values, including a value to compare with.
    pub(crate) fn value_bytes(&self) -> usize {
        let compared = |compare: &Compare| compare.value.as_ref().map_or(0, Bytes::len);
        match self {
            Command::Get | Command::Delete | Command::Add(_) => 0,
            Command::Set(value) | Command::Create(value) | Command::Update(value) => value.len(),
            Command::CompareAndSwap(compare, value) => compared(compare) + value.len(),
            Command::CompareAndDelete(compare) => compared(compare),
            Command::WriteVersion(pair) => pair.val.len(),
        }
    }
}

/// The condition that an existing record must meet. A field that is `None` always matches.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
pub struct Compare {
    /// The value that the record must have.
    pub value: Option<Bytes>,
    /// The modified index that the record must have.
    pub index: Option<u64>,
}

impl Compare {
    /// Whether a record with this value and modified index meets the condition.
    pub fn matches(&self, value: &Bytes, modified_index: u64) -> bool {
        self.value.as_ref().is_none_or(|wanted| wanted == value)
            && self.index.is_none_or(|wanted| wanted == modified_index)
    }
}

/// A value with a version number, as clients of Gryadka JS store it: `{"ver": 1, "val": ...}`.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct VersionedJson {
    /// The version that the client has read.
    pub ver: u64,
    /// The new value: any JSON text.
    pub val: String,
}

#[derive(Deserialize)]
struct StoredPair<'a> {
    ver: u64,
    #[serde(borrow, rename = "val")]
    _val: &'a RawValue,
}

impl VersionedJson {
    /// The value that the `read` function of Gryadka JS returns for an absent key.
    pub const ABSENT: &'static str = r#"{"ver":0,"val":0}"#;

    /// The `ver` field of a stored value, or `None` if the value is not in this format.
    pub fn stored_version(value: &[u8]) -> Option<u64> {
        serde_json::from_slice::<StoredPair>(value).ok().map(|pair| pair.ver)
    }

    /// The JSON to store after a successful write, with `ver` plus one. `None` if that overflows.
    pub fn next(&self) -> Option<Bytes> {
        let ver = self.ver.checked_add(1)?;
        Some(format!(r#"{{"ver":{ver},"val":{}}}"#, self.val).into())
    }
}
