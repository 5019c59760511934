//! The v3 keyspace between commands: its observer, and physical compaction.

use storage::{Durability, StoreError, Writes};
use tokio::sync::oneshot;

use super::{Group, Store, tell};
use crate::state_machine::v3_rows::{Current, add_rows, broken};

impl Store {
    /// Reports the v3 state and all later changes to `observer`, in place of any previous one.
    pub fn observe_v3(&mut self, observer: impl mvcc::Observer + 'static) {
        self.v3_observer = Some(Box::new(observer));
        self.reset_v3_observer();
    }

    pub(super) fn reset_v3_observer(&mut self) {
        if let Some(observer) = &mut self.v3_observer {
            let reader = self.state.v3();
            observer.reset(reader.revision(), reader.compacted(), &mut reader.each_lease());
        }
    }

    /// Removes some compacted versions from the disk. `done` gets its response only after the
    /// group's fsync, so unsynced removals never pile up.
    pub(super) fn reclaim(
        &mut self,
        done: oneshot::Sender<bool>,
        group: &mut Group,
    ) -> Result<(), StoreError> {
        let state = self.state.summary().state_number;
        let has_memory = self.disk.account().stage < health::capacity::Stage::Exhausted;
        let rows = self.v3.reclaim(&Current(&self.disk, state), has_memory).map_err(broken)?;
        let (has_worked, mut writes) = (rows.is_some(), Writes::default());
        add_rows(&mut writes, state, rows.unwrap_or_default());
        let has_written = !writes.is_empty();
        self.disk.commit(writes, Durability::Later)?;
        let moment = self.v3.moment();
        self.state.update(|summary| summary.v3 = moment);
        match has_written {
            true => group.then(move || tell(done, true)),
            false => tell(done, has_worked),
        }
        Ok(())
    }
}
