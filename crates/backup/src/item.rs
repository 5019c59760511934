//! `Item`: a v2 key or directory in a backup, and its encoding as a line of JSON.

use std::num::NonZeroU64;
use std::ops::Not;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use kv::Key;
use kv::v2::Node;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

/// The version of the backup file format, which the file's header states.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Format {
    /// Only v2 keys without a TTL.
    Plain = 1,
    /// Any [`Item`].
    Extended = 2,
    /// Also etcd's users and roles.
    WithAuth = 3,
}

/// A key or a directory.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Item {
    /// The name of the key or directory.
    pub key: Key,
    /// The key's value; `None` for a directory.
    pub value: Option<Bytes>,
    /// The remaining time to live, rounded up to seconds. `None` if the item is permanent.
    pub ttl: Option<Duration>,
    /// Whether the source replaced invalid UTF-8 in the name or value with U+FFFD.
    pub is_lossy: bool,
    /// The v2 index at which the key or directory was created.
    pub created_index: u64,
    /// The v2 index at which it was last changed.
    pub modified_index: u64,
}

impl Item {
    /// A key or a directory without indices.
    pub fn new(key: Key, value: Option<Bytes>, ttl: Option<Duration>) -> Item {
        Item { key, value, ttl, is_lossy: false, created_index: 0, modified_index: 0 }
    }

    /// Converts a stored node. Returns `None` for a deleted key.
    pub(crate) fn from_node(node: Node) -> Option<Item> {
        let Node { key, value, dir, created_index, modified_index, ttl, .. } = node;
        let ttl = ttl.map(|ttl| Duration::from_secs(ttl.seconds().max(1)));
        let exists = dir || value.is_some();
        exists.then_some(Item { key, value, ttl, is_lossy: false, created_index, modified_index })
    }

    /// Returns the oldest format that can express this item.
    pub fn format(&self) -> Format {
        let is_plain = self.value.is_some() && self.ttl.is_none() && !self.is_lossy;
        if is_plain { Format::Plain } else { Format::Extended }
    }
}

/// The JSON form of an [`Item`]. It also parses a node in a v2 API response.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct Saved {
    key: Key,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    value: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    base64: Option<String>,
    #[serde(default, skip_serializing_if = "Not::not")]
    dir: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    ttl: Option<NonZeroU64>,
    #[serde(default, skip_serializing_if = "Not::not")]
    lossy: bool,
    #[serde(default)]
    created_index: u64,
    #[serde(default)]
    modified_index: u64,
    /// Present in v2 API nodes, but unused: it duplicates `ttl` and depends on another clock.
    #[serde(default, skip_serializing)]
    expiration: Option<IgnoredAny>,
    /// The children in a v2 API directory node. They are ignored: each needs a line of its own.
    #[serde(default, skip_serializing, rename = "nodes")]
    _nodes: IgnoredAny,
}

impl Saved {
    pub(super) fn new(item: Item) -> Saved {
        let Item { key, value, ttl, is_lossy: lossy, created_index, modified_index } = item;
        let (value, base64, dir) = match value.map(|value| String::from_utf8(value.into())) {
            Some(Ok(text)) => (Some(text), None, false),
            Some(Err(bytes)) => (None, Some(STANDARD.encode(bytes.as_bytes())), false),
            None => (None, None, true),
        };
        let ttl = ttl.map(|ttl| NonZeroU64::new(ttl.as_secs()).unwrap_or(NonZeroU64::MIN));
        let (expiration, _nodes) = (None, IgnoredAny);
        Saved {
            key,
            value,
            base64,
            dir,
            ttl,
            lossy,
            created_index,
            modified_index,
            expiration,
            _nodes,
        }
    }

    pub(super) fn into_item(self) -> Result<Item, &'static str> {
        if self.expiration.is_some() && self.ttl.is_none() {
            return Err("it has an expiration but no ttl; add ttl, or remove expiration");
        }
        let Saved { key, value, base64, dir, ttl, lossy, created_index, modified_index, .. } = self;
        let value = match (value, base64.map(|text| STANDARD.decode(text))) {
            (None, None) if dir => None,
            _ if dir => return Err("a directory cannot have a value"),
            (Some(text), None) => Some(text.into()),
            (None, Some(Ok(value))) => Some(value.into()),
            (None, Some(Err(_))) => return Err("invalid base64"),
            _ => return Err("it needs either value or base64"),
        };
        let ttl = ttl.map(|seconds| Duration::from_secs(seconds.get()));
        Ok(Item { key, value, ttl, is_lossy: lossy, created_index, modified_index })
    }
}
