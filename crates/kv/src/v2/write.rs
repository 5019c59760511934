//! `Write`: a validated PUT, POST or DELETE of etcd's v2 API, and its conversion to a `Command`.
//!
//! A write acts on a *node*, which is a key or a directory, and may set a TTL. A `Command` is the
//! simpler operation on one key, without directories or TTLs.

use bytes::Bytes;
use health::capacity::{Cost, Effect};
use serde::{Deserialize, Serialize};

use super::Action;
use crate::{Command, Compare, RequestId};

/// The longest time to live, in seconds (about 68 years).
pub const MAX_TTL_SECONDS: u32 = i32::MAX as u32;

/// What a write does. Variants are stored by position: add new ones at the end.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Operation {
    /// PUT without a condition.
    Set,
    /// PUT with `prevExist=false`.
    Create,
    /// PUT with `prevExist=true`.
    Update,
    /// PUT with `prevValue` or `prevIndex`.
    CompareAndSwap(Compare),
    /// POST: creates a node in the directory, named by its index in 20 digits.
    CreateInOrder,
    /// DELETE without a condition.
    Delete,
    /// DELETE with `prevValue` or `prevIndex`.
    CompareAndDelete(Compare),
}

impl Operation {
    /// The action of the event that it causes.
    pub fn action(&self) -> Action {
        match self {
            Operation::Set => Action::Set,
            Operation::Create | Operation::CreateInOrder => Action::Create,
            Operation::Update => Action::Update,
            Operation::CompareAndSwap(_) => Action::CompareAndSwap,
            Operation::Delete => Action::Delete,
            Operation::CompareAndDelete(_) => Action::CompareAndDelete,
        }
    }

    /// Converts the operation to a single-key `Command`. A delete ignores `value`.
    pub fn command(&self, value: Bytes) -> Command {
        match self {
            Operation::Set => Command::Set(value),
            Operation::Create | Operation::CreateInOrder => Command::Create(value),
            Operation::Update => Command::Update(value),
            Operation::CompareAndSwap(compare) => Command::CompareAndSwap(compare.clone(), value),
            Operation::Delete => Command::Delete,
            Operation::CompareAndDelete(compare) => Command::CompareAndDelete(compare.clone()),
        }
    }

    /// The condition of a compare-and-swap or compare-and-delete.
    pub fn compare(&self) -> Option<&Compare> {
        match self {
            Operation::CompareAndSwap(compare) | Operation::CompareAndDelete(compare) => {
                Some(compare)
            }
            _ => None,
        }
    }
}

/// A validated write.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Write {
    /// The name to write, which is a valid [`Key`](crate::Key). Only [`Operation::CreateInOrder`]
    /// may name the root.
    pub name: String,
    /// The kind of write, with its condition.
    pub operation: Operation,
    /// The new value. Empty for deletes, directories and refreshes.
    pub value: Bytes,
    /// The new time to live. `None` makes the node permanent; 0 expires it immediately.
    pub ttl_seconds: Option<u32>,
    /// Keeps the value and does not notify watchers. Implies a TTL.
    pub refresh: bool,
    /// Creates a directory, or permits deleting an empty one.
    pub dir: bool,
    /// Permits deleting a directory with its contents.
    pub recursive: bool,
    /// Makes a retried write take effect once.
    pub request_id: Option<RequestId>,
}

impl Write {
    /// The largest [`Write::size_bytes`] with which a TTL refresh still counts as a renewal.
    pub const MAX_RENEWAL_BYTES: usize = 4 << 10;

    /// A write without options.
    pub fn new(name: impl Into<String>, operation: Operation, value: Bytes) -> Self {
        Write {
            name: name.into(),
            operation,
            value,
            ttl_seconds: None,
            refresh: false,
            dir: false,
            recursive: false,
            request_id: None,
        }
    }

    /// Whether [`Write::command`] expresses the whole write.
    pub fn is_plain(&self) -> bool {
        let has_option = self.ttl_seconds.is_some() || self.refresh || self.dir || self.recursive;
        !has_option && self.operation != Operation::CreateInOrder
    }

    /// Whether it only restarts the TTL of an existing node, and so adds no data.
    fn only_refreshes(&self) -> bool {
        use Operation::{CompareAndSwap, Set, Update};
        self.refresh && matches!(self.operation, Set | Update | CompareAndSwap(_))
    }

    /// Estimates the memory and quota that the write needs.
    pub fn cost(&self) -> Cost {
        if self.only_refreshes() {
            return Cost::of(Effect::Rewrites);
        }
        if self.recursive && self.operation == Operation::Delete {
            return Cost::of(Effect::FreesMany);
        }
        self.operation.command(Bytes::new()).cost(self.name.len())
    }

    /// Whether it is a *renewal*: a TTL refresh small enough to use the capacity kept for renewals.
    pub fn is_renewal(&self) -> bool {
        self.only_refreshes() && self.size_bytes() <= Self::MAX_RENEWAL_BYTES
    }

    /// The operation and the value as a command on one key, without the options.
    pub fn command(&self) -> Command {
        self.operation.command(self.value.clone())
    }

    /// The size in bytes of the write's values and request ID.
    pub fn size_bytes(&self) -> usize {
        let compared = self.operation.compare().and_then(|compare| compare.value.as_ref());
        let id_bytes = self.request_id.as_ref().map_or(0, |id| id.as_str().len());
        self.value.len() + compared.map_or(0, Bytes::len) + id_bytes
    }
}
