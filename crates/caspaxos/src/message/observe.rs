//! The requests and replies with which a proposer follows changes. It reads an acceptor's *feed*,
//! a bounded list of recently accepted values (`acceptor/feed.rs`), or scans its registers.

use kv::{ByteSize, Key, Record};
use serde::{Deserialize, Serialize};

use crate::ballot::Ballot;
use crate::message::page::{ListEntry, ListPage, ListRequest};
use crate::register::RegisterValue;
use crate::register::annotation::{Annotation, Lease, change_index};

/// Which registers a feed or a scan covers.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum Coverage {
    /// The registers with a TTL. The feed also reports the change that removes the TTL.
    Leased,
    /// All registers.
    All,
}

/// A notice that one acceptor accepted a value for a key. The value may never be chosen.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Hint {
    /// The key that was written.
    pub key: Key,
    /// The ballot under which it was accepted.
    pub accepted: Ballot,
    /// The modified index of the value's last change; 0 for an absent register.
    pub index: u64,
    /// The value's TTL, if it has one.
    pub lease: Option<Lease>,
}

impl Hint {
    /// The hint for an accepted value.
    pub fn new(key: Key, accepted: Ballot, value: &RegisterValue) -> Self {
        Hint { key, accepted, index: change_index(&value.record), lease: value.lineage.lease() }
    }
}

/// A position in a feed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FeedPosition {
    /// Identifies the feed; it changes when the store restarts.
    pub feed: u64,
    /// The number of the next hint.
    pub sequence: u64,
}

impl FeedPosition {
    /// How many hints a feed keeps.
    pub const CAPACITY: u64 = 16_384;
    /// The most hints in a reply. A reply with fewer reaches the end of the feed.
    pub const PAGE_HINTS: usize = 512;

    /// The position before hint `sequence` of a feed.
    pub fn new(feed: u64, sequence: u64) -> Self {
        FeedPosition { feed, sequence }
    }
}

/// The read-only requests with which a proposer follows changes, for expiry and watches.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Observe {
    /// Reads a feed from a position. With `None`, the reply only says where the feed ends.
    Feed(Coverage, Option<FeedPosition>),
    /// Lists registers with their annotations.
    Scan(Coverage, ListRequest),
}

/// The replies that carry hints or annotations. They need feature level 2.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Observed {
    /// Hints in the order of acceptance, and the position after them.
    Hints(Vec<Hint>, FeedPosition),
    /// The feed does not contain the requested position. The field is the feed's current end.
    Gap(FeedPosition),
    /// A page, and the annotation of each entry.
    Scanned(ListPage, Vec<Option<Annotation>>),
    /// [`Reply::WasRead`](crate::Reply::WasRead) for a value with an annotation.
    WasRead(Ballot, Record, Annotation),
}

impl Observed {
    /// An upper bound on the reply's size in a message, in bytes.
    pub(crate) fn size_bytes(&self) -> usize {
        const ANNOTATION_BYTES: usize = 128;
        match self {
            Observed::Hints(hints, _) => {
                hints.iter().map(|hint| ANNOTATION_BYTES + hint.key.as_str().len()).sum()
            }
            Observed::Gap(_) => 0,
            Observed::Scanned(page, annotations) => {
                let entries: usize = page.entries.iter().map(ListEntry::size_bytes).sum();
                entries + ANNOTATION_BYTES * annotations.len()
            }
            Observed::WasRead(_, record, _) => record.size_bytes(),
        }
    }
}
