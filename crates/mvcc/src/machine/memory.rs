//! The memory used by the keyspace, with live data and history counted separately.

use health::capacity::{DataMemory, SET_ASIDE_BYTES};

use crate::machine::ReadView;
use crate::rows::Position;

/// The approximate memory per key of the tree that counts keys by range (`index/counts.rs`).
const COUNT_BYTES: u64 = 4;
/// When many leases end, their key lists leave heap gaps that can neither be returned to the system
/// nor hold tombstones. The lists' size divided by this number is reserved for those gaps.
const ATTACHMENT_PARTS: u64 = 4;

/// The memory that the store's index has allocated for the rows of the keyspace.
#[derive(Clone, Copy, Debug, Default)]
pub struct IndexSizes {
    /// The number of rows.
    pub rows: u64,
    /// The memory for the rows, apart from the key names.
    pub row_bytes: u64,
    /// The memory for the key names, which all versions of a key share.
    pub name_bytes: u64,
}

/// Returns `bytes * part / whole`, but at most `bytes`.
fn share(bytes: u64, part: u64, whole: u64) -> u64 {
    (u128::from(bytes) * u128::from(part.min(whole)) / u128::from(whole.max(1))) as u64
}

impl ReadView {
    /// The current memory use of the index, together with the store's index of its rows.
    ///
    /// The totals are exact counts. Live keys and history share tree leaves, so the leaves' memory
    /// is split between them in proportion to row counts and key lengths.
    pub fn data_memory(&self, store: IndexSizes) -> DataMemory {
        let index = self.index().read();
        let (keys, leases) = (index.keys.live_count() as u64, index.leases.count());
        let attachment_bytes = index.leases.attachment_bytes();
        let name_bytes = index.keys.memory_bytes() as u64 + store.name_bytes;
        let live_name_bytes = share(name_bytes, index.live_key_weight, index.key_weight);
        let live_row_bytes = share(store.row_bytes, keys + leases, store.rows);
        let lease_row_bytes = share(live_row_bytes, leases, keys + leases);
        let old_bytes =
            index.older.memory_bytes() + index.range_deletion_bytes + index.times.memory_bytes();
        DataMemory {
            key_bytes: live_name_bytes
                + (live_row_bytes - lease_row_bytes)
                + attachment_bytes as u64
                + keys * COUNT_BYTES,
            lease_bytes: index.leases.table_bytes() as u64 + lease_row_bytes,
            ttl_bytes: 0,
            history_bytes: old_bytes as u64
                + (name_bytes - live_name_bytes)
                + (store.row_bytes - live_row_bytes),
            set_aside_bytes: keys * SET_ASIDE_BYTES + attachment_bytes as u64 / ATTACHMENT_PARTS,
        }
    }

    /// The lease that a key has now, which is 0 if it has none. `None` if the key does not exist.
    pub fn lease_of(&self, key: &[u8]) -> Option<i64> {
        Some(self.index().get(key, Position::LAST)?.attributes.lease)
    }
}
