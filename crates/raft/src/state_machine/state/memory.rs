//! The memory usage of the applied state.

use health::capacity::DataMemory;
use mvcc::IndexSizes;
use storage::Space;

use super::State;

/// The memory of one TTL in the resident leases and the timers, besides a copy of its name.
const TTL_BYTES: u64 = 350;

impl State {
    /// The current memory usage of all keyspaces and of the store's index.
    pub fn data_memory(&self) -> DataMemory {
        let summary = self.summary();
        let index = self.disk.index_memory(Space::State(summary.state_number));
        // Only the rows of the v3 keyspace are packed.
        let mut data_memory = summary.v3.data_memory(IndexSizes {
            rows: index.packed_keys,
            row_bytes: index.packed_bytes,
            name_bytes: index.name_bytes,
        });
        data_memory.key_bytes += index.total_bytes - index.packed_bytes - index.name_bytes;
        data_memory.ttl_bytes = self.ttl_count() * (TTL_BYTES + index.mean_name_bytes);
        data_memory
    }
}
