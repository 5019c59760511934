//! The record that is stored under a key.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The value and indices of a key. A key that was never written has the default record. A record
/// with indices but no value is a tombstone.
///
/// `modified_index` only grows, even across deletion and re-creation, so a compare-and-swap by
/// index can never mistake a re-created key for the old one.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
pub struct Record {
    /// The value; `None` when the key is absent.
    pub value: Option<Bytes>,
    /// The index at which the key was last created; 0 if it was never written.
    pub created_index: u64,
    /// The index of the last modification; 0 when never written.
    pub modified_index: u64,
}

impl Record {
    /// True when the key has a value.
    pub fn is_live(&self) -> bool {
        self.value.is_some()
    }

    /// The value as text, if it is UTF-8.
    pub fn text(&self) -> Option<&str> {
        self.value.as_deref().and_then(|bytes| std::str::from_utf8(bytes).ok())
    }
}

impl super::ByteSize for Record {
    fn size_bytes(&self) -> usize {
        self.value.as_ref().map_or(0, |value| value.len())
    }
}
