//! Expands a received snapshot that was stored as whole blocks ([packed](super::staged)) into rows.

use super::writes::{Space, Writes};
use super::{Disk, Durability, broken};
use crate::error::StoreError;
use crate::snapshot::format::read_block;

/// Unpacking syncs after this many bytes. That bounds the memory of unwritten rows, which matters
/// because the new state may need nearly all of the memory.
const MAX_UNSYNCED_BYTES: usize = 4 << 20;

impl Disk {
    /// Moves the rows of a packed state into the `target` state. Each block is removed in the
    /// commit that adds its rows, so a second call can continue after a crash.
    pub fn unpack(&self, packed: u32, target: u32) -> Result<(), StoreError> {
        let packed = Space::State(packed);
        let damaged = |why| StoreError::Broken { path: "snapshot".into(), why };
        let mut unsynced_bytes = 0;
        for number in self.log().keys(packed.number()) {
            // If space is short, first reclaim the space of the blocks that are already unpacked.
            while !self.has_space_for(self.cleaning_bytes()) && self.log().tidy().map_err(broken)? {
            }
            let block = self.get(packed, &number)?.unwrap_or_default();
            let mut writes = Writes::default();
            for (key, value) in read_block(&block).map_err(damaged)? {
                writes.put(Space::State(target), key, value);
            }
            writes.remove(packed, number);
            self.commit(writes, Durability::Later)?;
            unsynced_bytes += block.len();
            if unsynced_bytes >= self.shared_account().buffer_bytes(MAX_UNSYNCED_BYTES) {
                self.commit(Writes::default(), Durability::Now)?;
                unsynced_bytes = 0;
            }
        }
        // Asking for 0 bytes releases the disk space that the calls above have set aside.
        self.has_space_for(0);
        Ok(())
    }
}
