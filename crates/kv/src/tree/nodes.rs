//! What the tree stores, and what it needs from its storage.

use serde::{Deserialize, Serialize};

use crate::v2::{Event, Ttl};
use crate::{Key, Record, RequestTable};

/// Distinguishes a key from a directory of the same name.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum Kind {
    /// A node with a value.
    Key,
    /// A node with children.
    Directory,
}

/// A stored directory.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Directory {
    /// The index at which the directory was created. As in etcd, it is also the modified index.
    pub index: u64,
    /// False if it was only created as the parent of another node.
    pub is_explicit: bool,
}

/// The stored TTL of a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Lease {
    /// The index of the write that set it.
    pub index: u64,
    /// The time left at that write, or at the last checkpoint.
    pub remaining_ms: u64,
    /// The size of the node, and so about the size of the event that its expiry will emit.
    pub node_bytes: u64,
}

/// Read access to the tree's keys and directories (its nodes), as of one index.
pub trait Nodes {
    /// A storage failure.
    type Error;

    /// The index of the latest change.
    fn index(&self) -> u64;

    /// The record of a key; the default record if it is absent.
    fn record(&mut self, key: &Key) -> Result<Record, Self::Error>;

    /// The stored directory of this name.
    fn directory(&self, name: &str) -> Result<Option<Directory>, Self::Error>;

    /// The created index of the first key below `name`, or else of the first stored subdirectory.
    fn first_below(&mut self, name: &str) -> Result<Option<u64>, Self::Error>;

    /// The time that a node has left. Replicas differ in this, so it must never be stored.
    fn ttl(&self, kind: Kind, key: &Key) -> Result<Option<Ttl>, Self::Error>;
}

/// Nodes that are being changed. Reads see earlier writes.
pub trait NodesMut: Nodes {
    /// The record that a blind write (one that does not depend on the old value) replaces. It is
    /// used only in the event, so storage may return the default record to save a read.
    fn replaced_record(&mut self, key: &Key) -> Result<Record, Self::Error>;

    /// Stores a record, or removes the key if the record is not live.
    fn set_record(&mut self, key: &Key, record: Record);

    /// Stores or removes a directory, without its children.
    fn set_directory(&mut self, name: &str, directory: Option<Directory>);

    /// The size of all stored directories, as a listing counts them.
    fn directory_bytes(&self) -> usize;

    /// The lease of a node.
    fn lease(&self, kind: Kind, key: &Key) -> Option<Lease>;

    /// Stores or removes the lease of a node.
    fn set_lease(&mut self, kind: Kind, key: &Key, lease: Option<Lease>);

    /// Removes all keys, directories and leases below a name.
    fn clear_below(&mut self, name: &str);

    /// The remembered results of the requests with an idempotency key on this path.
    fn requests(&self, key: &Key) -> Result<RequestTable, Self::Error>;

    /// Replaces the remembered results of the requests on this path.
    fn set_requests(&mut self, key: &Key, requests: RequestTable) -> Result<(), Self::Error>;

    /// Reports that no key has this path now, so that the path's request table eventually expires.
    fn retire_requests(&mut self, key: &Key) -> Result<(), Self::Error>;

    /// Completes a change: advances the index by one and reports the event.
    fn emit(&mut self, event: Event);
}
