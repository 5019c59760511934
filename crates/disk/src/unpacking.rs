//! Turns the blocks of a [packed](super::staged) state into rows.

use super::disk::{Disk, Durability, broken};
use super::error::StoreError;
use super::snapshot_content::read_block;
use super::writes::{Space, Writes};

impl Disk {
    /// Moves the rows of a packed state into the `target` state. Each block goes in the commit that
    /// adds its rows, so another call continues after a crash.
    #[doc(hidden)]
    pub fn unpack(&self, packed: u32, target: u32) -> Result<(), StoreError> {
        let packed = Space::State(packed);
        let damaged = |why| StoreError::Broken { path: "snapshot".into(), why };
        for number in self.log().keys(packed.number()) {
            // On a tight disk, the rows need the space of the earlier blocks.
            while !self.has_space_for(self.cleaning_bytes()) && self.log().tidy().map_err(broken)? {
            }
            let block = self.get(packed, &number)?.unwrap_or_default();
            let mut writes = Writes::default();
            for (key, value) in read_block(&block).map_err(damaged)? {
                writes.put(Space::State(target), key, value);
            }
            writes.remove(packed, number);
            self.commit(writes, Durability::Later)?;
        }
        self.has_space_for(0);
        Ok(())
    }
}
