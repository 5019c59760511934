//! The request and the reply that list an acceptor's registers, page by page in key order.

use std::ops::Bound;

use kv::{ByteSize, Key, Record};
use serde::{Deserialize, Serialize};

use crate::ballot::Ballot;

/// Asks for one page of registers under a prefix.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ListRequest {
    /// Which registers to list.
    pub kind: ListKind,
    /// The prefix of the keys; empty for all keys.
    pub prefix: String,
    /// Only keys greater than this one.
    pub after: Option<Key>,
    /// The page ends once its entries, including their overhead, reach this many bytes or
    /// [`ListRequest::MAX_BYTES`].
    pub limit_bytes: u32,
}

/// The bounds of a listing, in the byte order of the keys.
pub type KeyRange = (Bound<Vec<u8>>, Bound<Vec<u8>>);

/// Which registers a listing shows.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum ListKind {
    /// Registers with an accepted record, including tombstones.
    Accepted,
    /// Registers without a live record: tombstones, and those with a promise but no value.
    Dead,
}

/// One page of registers.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct ListPage {
    /// The listed registers, in key order.
    pub entries: Vec<ListEntry>,
    /// The key after which the next page starts; `None` when this is the last.
    pub more_after: Option<Key>,
}

/// One register of a listing. Tombstones are listed too: they hide older
/// values that another acceptor may still hold.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ListEntry {
    /// The register's key, in full.
    pub key: Key,
    /// The ballot under which the record was accepted; zero if the register has only a promise.
    pub accepted: Ballot,
    /// The accepted value with its indices. A tombstone has no value.
    pub record: Record,
}

impl ListEntry {
    /// An upper bound on an entry's size, excluding its key and value.
    pub const OVERHEAD_BYTES: usize = 128;

    /// An upper bound on the entry's size in a page.
    pub fn size_bytes(&self) -> usize {
        Self::OVERHEAD_BYTES + self.key.as_str().len() + self.record.size_bytes()
    }
}

impl ListRequest {
    /// The maximum size of a page, whatever was requested: a page and the entry
    /// that overflows it must fit into one message between nodes.
    pub const MAX_BYTES: u32 = 256 << 10;

    /// The effective size limit of the page.
    pub fn page_bytes(&self) -> usize {
        self.limit_bytes.min(Self::MAX_BYTES) as usize
    }

    /// The least key that may be listed, and whether it is itself excluded.
    pub fn lower_bound(&self) -> (&str, bool) {
        match &self.after {
            Some(after) if after.as_str() >= self.prefix.as_str() => (after.as_str(), true),
            Some(_) | None => (self.prefix.as_str(), false),
        }
    }
}
