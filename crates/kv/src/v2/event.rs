//! *Nodes*, which in the v2 API are keys and directories, and the events that change them.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{Key, LogPosition, Outcome, Record};

/// The remaining time to live of a key or directory.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Ttl {
    /// Milliseconds from the moment the node was read or written.
    pub remaining_ms: u64,
}

impl Ttl {
    /// Creates a TTL from milliseconds.
    pub fn from_millis(remaining_ms: u64) -> Self {
        Ttl { remaining_ms }
    }

    /// Creates a TTL from seconds.
    pub fn from_seconds(seconds: u32) -> Self {
        Ttl::from_millis(u64::from(seconds) * 1000)
    }

    /// Seconds, rounded up as in etcd.
    pub fn seconds(self) -> u64 {
        self.remaining_ms.div_ceil(1000)
    }
}

/// A key or a directory, without its children.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Node {
    /// The node's name.
    pub key: Key,
    /// The key's value. `None` for a directory and for a deleted key.
    pub value: Option<Bytes>,
    /// Whether it is a directory.
    pub dir: bool,
    /// The index of its creation.
    pub created_index: u64,
    /// The index of its last change.
    pub modified_index: u64,
    /// The remaining time to live, or `None` if the node never expires.
    pub ttl: Option<Ttl>,
}

impl Node {
    /// A permanent key, or a deleted one if the record is a tombstone.
    pub fn from_record(key: Key, record: Record) -> Self {
        let Record { value, created_index, modified_index } = record;
        Node { key, value, dir: false, created_index, modified_index, ttl: None }
    }

    /// A permanent directory.
    pub fn directory(key: Key, created_index: u64, modified_index: u64) -> Self {
        Node { key, value: None, dir: true, created_index, modified_index, ttl: None }
    }

    /// The same node with this time to live.
    pub fn with_ttl(self, ttl: Option<Ttl>) -> Self {
        Node { ttl, ..self }
    }

    /// Its approximate size in memory, in bytes.
    pub fn size_bytes(&self) -> usize {
        64 + self.key.as_str().len() + self.value.as_ref().map_or(0, Bytes::len)
    }
}

/// What happened to a node. Variants are stored by position: add new ones at the end.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Action {
    /// The node was written unconditionally.
    Set,
    /// The node was created.
    Create,
    /// An existing node was written.
    Update,
    /// The node matched the comparison and was written.
    CompareAndSwap,
    /// The node was deleted.
    Delete,
    /// The node matched the comparison and was deleted.
    CompareAndDelete,
    /// The node's time to live ran out.
    Expire,
}

impl Action {
    /// True if the node is gone afterwards.
    pub fn is_removal(self) -> bool {
        matches!(self, Action::Delete | Action::CompareAndDelete | Action::Expire)
    }
}

/// A change, as its writer and its watchers see it. Its index is `node.modified_index`.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Event {
    /// The kind of change, such as a set, a delete or an expiry.
    pub action: Action,
    /// The node afterwards.
    pub node: Node,
    /// The node before, if it existed and is known.
    pub prev_node: Option<Node>,
    /// Whether only the TTL was renewed. Watchers do not see such events.
    pub refresh: bool,
}

impl Event {
    /// An event that is not a refresh.
    pub fn new(action: Action, node: Node, prev_node: Option<Node>) -> Self {
        Event { action, node, prev_node, refresh: false }
    }

    /// The event of a command that took effect, without TTLs.
    pub fn from_outcome(action: Action, key: Key, outcome: Outcome) -> Self {
        let before = Some(outcome.before).filter(Record::is_live);
        let prev_node = before.map(|before| Node::from_record(key.clone(), before));
        Event::new(action, Node::from_record(key, outcome.after), prev_node)
    }

    /// True if a directory is gone, with everything below it.
    pub fn removes_directory(&self) -> bool {
        self.action.is_removal() && self.node.dir
    }

    /// Its approximate size in memory, in bytes.
    pub fn size_bytes(&self) -> usize {
        self.node.size_bytes() + self.prev_node.as_ref().map_or(0, Node::size_bytes)
    }
}

/// The contents of a directory.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Listing {
    /// The directory itself, if it is stored and not only implied by its keys.
    pub directory: Option<Node>,
    /// The keys and stored directories below it, hidden ones included, in any order.
    pub nodes: Vec<Node>,
}

impl Listing {
    /// A listing of these nodes.
    pub fn new(directory: Option<Node>, nodes: Vec<Node>) -> Self {
        Listing { directory, nodes }
    }
}

/// The point from which a prefix watch resumes, if the protocol has no order across keys. It is
/// opaque to clients: at most [`Cursor::MAX_BYTES`] of `A-Z a-z 0-9 - _ .`.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Cursor(std::sync::Arc<str>);

impl Cursor {
    /// The longest cursor, in bytes.
    pub const MAX_BYTES: usize = 2048;

    /// Returns `None` if the text is empty, too long or has other characters.
    pub fn new(text: &str) -> Option<Self> {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        let is_valid = (1..=Self::MAX_BYTES).contains(&text.len()) && text.bytes().all(is_allowed);
        is_valid.then(|| Cursor(text.into()))
    }

    /// The cursor as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// A result and its position in the order of changes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Indexed<T> {
    /// What the request returned, such as an event or a listing.
    pub value: T,
    /// The highest modified index that the request could see, as in [`Answer`](crate::KeyResponse).
    pub index: u64,
    /// The replica's position in the Raft log. `None` if the protocol has no log.
    pub position: Option<LogPosition>,
    /// Where a prefix watch can resume, if `index` cannot express it.
    pub cursor: Option<Cursor>,
}

impl<T> Indexed<T> {
    /// A result without a cursor.
    pub fn new(value: T, index: u64, position: Option<LogPosition>) -> Self {
        Indexed { value, index, position, cursor: None }
    }

    /// The same result with this cursor.
    pub fn with_cursor(self, cursor: Option<Cursor>) -> Self {
        Indexed { cursor, ..self }
    }

    /// Transforms the result and keeps its position.
    pub fn map<U>(self, transform: impl FnOnce(T) -> U) -> Indexed<U> {
        let Indexed { value, index, position, cursor } = self;
        Indexed { value: transform(value), index, position, cursor }
    }
}
