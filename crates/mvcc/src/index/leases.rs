//! etcd's leases in memory, and the keys that are attached to them. They are part of the `Index`,
//! which the applied commands update. `lease/lessor.rs` decides when a lease expires.

use kv::packed::{PrefixMap, Table};

use crate::rows::Lease;

/// The bytes that each lease counts toward the quota, as in etcd.
pub const LEASE_BYTES: u64 = 64;

/// Converts a signed lease ID to an unsigned table key that sorts in the same order.
pub fn pack_id(id: i64) -> u64 {
    (id ^ i64::MIN) as u64
}

pub fn unpack_id(packed: u64) -> i64 {
    packed as i64 ^ i64::MIN
}

fn unpack([id, ttl, stamp, remaining_ms]: [u64; 4]) -> Lease {
    Lease { id: unpack_id(id), ttl: ttl as i64, stamp, remaining_ms }
}

fn attachment(id: i64, key: &[u8]) -> Vec<u8> {
    [&id.to_be_bytes(), key].concat()
}

#[derive(Default)]
pub struct Leases {
    /// A compact sorted table with four integers per lease, as in `unpack`. The first is the key.
    table: Table<1, 4>,
    /// The set of attached keys. Each entry is a lease's ID followed by one of its live keys.
    attachments: PrefixMap,
}

impl Leases {
    pub fn count(&self) -> u64 {
        self.table.len() as u64
    }

    pub(crate) fn attached_keys(&self) -> u64 {
        self.attachments.live_count() as u64
    }

    /// The approximate size of all leases in the store.
    pub fn size_bytes(&self) -> u64 {
        self.count() * LEASE_BYTES
    }

    /// The memory allocated for the leases themselves.
    pub(crate) fn table_bytes(&self) -> usize {
        self.table.memory_bytes()
    }

    /// The memory allocated for the index of their keys.
    pub(crate) fn attachment_bytes(&self) -> usize {
        self.attachments.memory_bytes()
    }

    pub fn get(&self, id: i64) -> Option<Lease> {
        self.table.get([pack_id(id)]).map(unpack)
    }

    /// All leases, ordered by ID.
    pub(crate) fn to_vec(&self) -> Vec<Lease> {
        let mut leases = Vec::with_capacity(self.table.len());
        leases.extend(self.table.iter().map(unpack));
        leases
    }

    /// The lease with the lowest ID above `id`, or the first lease if `id` is `None`.
    pub(crate) fn after(&self, id: Option<i64>) -> Option<Lease> {
        let first = id.map_or(Some(0), |id| pack_id(id).checked_add(1))?;
        self.table.ascending([first]).next().map(unpack)
    }

    pub(crate) fn insert(&mut self, Lease { id, ttl, stamp, remaining_ms }: Lease) {
        self.table.insert([pack_id(id), ttl as u64, stamp, remaining_ms]);
    }

    pub(crate) fn remove(&mut self, id: i64) {
        self.table.remove([pack_id(id)]);
    }

    /// Moves a key from one lease to another; 0 means none.
    pub(crate) fn reattach(&mut self, key: &[u8], from: i64, to: i64) {
        if from != to && from != 0 {
            self.attachments.remove(&attachment(from, key));
        }
        if from != to && to != 0 {
            self.attachments.insert(&attachment(to, key), &[]);
        }
    }

    /// The keys of a lease from `from` on, in order.
    pub fn keys(&self, id: i64, from: &[u8]) -> impl Iterator<Item = Vec<u8>> + use<'_> {
        let mut cursor = self.attachments.cursor(&attachment(id, from));
        std::iter::from_fn(move || {
            let key = cursor.key()?.strip_prefix(&id.to_be_bytes())?.to_vec();
            cursor.skip(1);
            Some(key)
        })
    }
}
