//! The keys and encodings of a replica's log entries and metadata ("facts") on disk.

use serde::Serialize;
use serde::de::DeserializeOwned;
use storage::{DiskView, Space, StoreError, Writes, decode, encode};

use crate::format;
use crate::types::Entry;

/// The names of the facts in [`Space::Meta`].
pub mod fact {
    pub const VOTE: &str = "vote";
    pub const PURGED: &str = "purged";
    pub const APPLIED: &str = "applied";
    pub const MEMBERS: &str = "members";
    /// The number of the active state (`Space::State`).
    pub const STATE_NUMBER: &str = "generation";
    /// Present while a snapshot is being unpacked. The state number is invalid meanwhile.
    pub const UNPACKING: &str = "unpacking";
    /// The cluster's applied feature level. It is absent at level 1.
    pub const LEVEL: &str = "feature level";
    pub const NONCE: &str = "nonce";
    pub const CLUSTER: &str = "cluster";
    /// The counter by which other members detect a stale copy of this store.
    pub const STORE_GENERATION: &str = "store generation";
    pub const KNOWN: &str = "known generations";
    /// Present while cleared ranges are being removed.
    pub const SWEEP: &str = "sweep";
    /// Present in a store that release 0.3.0 converted from etcd.
    pub const ORIGIN: &str = "origin";
    /// Why the store may have lost data. Present until the member has caught up.
    pub const DOUBT: &str = "doubt";
    /// The position of the entry that admitted this store in place of another.
    pub const ADMISSION: &str = "admission";
    /// The ID of a cluster that this store bootstrapped by mistake, and the ID of the real one.
    pub const SUPERSEDED: &str = "superseded";
}

pub fn key_of(index: u64) -> [u8; 8] {
    index.to_be_bytes()
}

pub fn index_of(key: &[u8]) -> u64 {
    key.try_into().map_or(0, u64::from_be_bytes)
}

pub fn decode_entry(bytes: &[u8]) -> Result<Entry, StoreError> {
    format::decode_entry(bytes).map_err(|why| damaged("an entry of the log", why))
}

pub fn put_fact(writes: &mut Writes, name: &'static str, fact: &impl Serialize) {
    writes.put(Space::Meta, name, encode(fact));
}

pub fn read_fact<T: DeserializeOwned>(
    view: &DiskView,
    name: &str,
) -> Result<Option<T>, StoreError> {
    let fact = view.get(Space::Meta, name.as_bytes())?.map(|bytes| decode(&bytes)).transpose();
    fact.map_err(|why| damaged(&format!("the {name}"), why))
}

fn damaged(what: &str, why: String) -> StoreError {
    StoreError::Broken { path: "the store of the replica".into(), why: format!("{what}: {why}") }
}
