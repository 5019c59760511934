//! The commands that operate on a single key.

use bytes::Bytes;
use room::{Cost, Effect};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

/// An operation on a single key.
///
/// The Raft log and calls between nodes encode a variant by its position. Add new variants at the
/// end, gated by a new `identity::FeatureLevel`.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Command {
    /// Reads the record. Gryadka's `read` and `id` are this too; they differ
    /// only in how an absent value is shown.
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
    /// Gryadka's `write`: stores the pair under the next version if the
    /// stored pair has this version, else leaves it. Absent is version 0.
    WriteVersion(VersionedJson),
}

impl Command {
    /// True when the command never changes the record.
    pub fn is_read(&self) -> bool {
        matches!(self, Command::Get)
    }

    /// The space that the command needs, for a key name of this length.
    #[doc(hidden)]
    pub fn cost(&self, name_bytes: usize) -> Cost {
        match self {
            Command::Get => Cost::of(Effect::Frees),
            Command::Delete | Command::CompareAndDelete(_) => Cost::dead_register(name_bytes),
            Command::Update(_) | Command::CompareAndSwap(..) => Cost::of(Effect::Adds),
            Command::Set(_) | Command::Create(_) | Command::Add(_) | Command::WriteVersion(_) => {
                Cost::key(name_bytes)
            }
        }
    }

    /// The size in bytes of the command's values, including a value to compare with.
    pub fn value_bytes(&self) -> usize {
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
    /// The value.
    pub value: Option<Bytes>,
    /// The modified index.
    pub index: Option<u64>,
}

impl Compare {
    /// Whether a record with this value and modified index meets the condition.
    pub fn matches(&self, value: &Bytes, modified_index: u64) -> bool {
        self.value.as_ref().is_none_or(|wanted| wanted == value)
            && self.index.is_none_or(|wanted| wanted == modified_index)
    }
}

/// The value of Gryadka's own clients: `{"ver": 1, "val": ...}`.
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
    /// The value that `read` returns for an absent key.
    pub const ABSENT: &'static str = r#"{"ver":0,"val":0}"#;

    /// The version of a stored pair; `None` when the value is not a pair.
    pub fn stored_version(value: &[u8]) -> Option<u64> {
        serde_json::from_slice::<StoredPair>(value).ok().map(|pair| pair.ver)
    }

    /// The pair that is stored when the version matched; `None` when the
    /// version cannot grow any more.
    pub fn next(&self) -> Option<Bytes> {
        let ver = self.ver.checked_add(1)?;
        Some(format!(r#"{{"ver":{ver},"val":{}}}"#, self.val).into())
    }
}
