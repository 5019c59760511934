//! Replaces the applied state with a snapshot.

use std::sync::Arc;

use identity::is_planted;
use storage::{Staged, StoreError, Writes};

use super::Store;
use super::records::{fact, put_fact};
use crate::state_machine::resident::CachedRows;
use crate::state_machine::rows::restore_mark;
use crate::state_machine::state::{Applied, Summary};
use crate::state_machine::v3_rows::{Current, broken};
use crate::storage::snapshot::SnapshotHeader;
use crate::types::{SnapshotMeta, position_of};

impl Store {
    /// Replaces all records with a snapshot's records. This is atomic, because they are written
    /// alongside the old ones, and one write switches over.
    pub(super) fn install(
        &mut self,
        meta: SnapshotMeta,
        staged: &Staged,
    ) -> Result<(), StoreError> {
        // Leave out `v3`, or this copy would keep the old v3 index in memory.
        let before = Summary { v3: mvcc::ReadView::default(), ..self.state.summary() };
        if meta.last_log_id <= before.applied.last && !is_planted!(SnapshotOverNewerState) {
            log::info!(
                "ignoring a snapshot up to {:?}: the applied state is at least as new",
                meta.last_log_id
            );
            return Ok(());
        }
        let upto = meta.last_log_id.map_or(0, |id| id.index);
        log::info!("installing the snapshot of the state up to entry {upto}");
        let (header, level) = SnapshotHeader::decode(staged.header()).map_err(damaged_snapshot)?;
        let mut writes = Writes::default();
        self.disk.stamp(level, &mut writes)?;
        let applied = Applied { last: meta.last_log_id, changes: header.changes };
        put_fact(&mut writes, fact::APPLIED, &applied);
        put_fact(&mut writes, fact::MEMBERS, &header.members);
        if level > before.level {
            put_fact(&mut writes, fact::LEVEL, &level);
        }
        self.resident.clear();
        let state_number = if staged.is_packed() {
            let unpacked = self.unpack(staged, writes)?;
            self.load(unpacked)?;
            unpacked
        } else {
            self.load(staged.number())?;
            put_fact(&mut writes, fact::STATE_NUMBER, &staged.number());
            staged.keep();
            self.syncer.commit(writes)?;
            staged.number()
        };
        let (members, v3) = (Arc::new(header.members), self.v3.moment());
        let restore = restore_mark(&self.disk, state_number)?;
        let summary = Summary { applied, members, state_number, level, v3, restore };
        self.state.advance(summary, |expiry, now| {
            // Drop the obsolete timers first, to free memory for the new ones.
            expiry.timers.retain(|node| self.resident.leases.contains_key(node));
            expiry.timers.replace(self.resident.leases(), now);
        });
        if let Some(observer) = &mut self.observer
            && !is_planted!(SnapshotBypassesWatchers)
        {
            observer.skipped_to(header.changes);
        }
        self.reset_v3_observer();
        let term = meta.last_log_id.map_or(0, |id| position_of(id).0);
        self.state.forwarded_writes().note_snapshot(term);
        self.state.wake_in_term(term);
        self.state.wake(meta.last_log_id.map(|id| id.index));
        // The old state can go: its readers held the lock that `advance` has just taken.
        self.disk.drop_state(before.state_number)?;
        log::info!("the snapshot of the state up to entry {upto} is installed");
        Ok(())
    }

    fn load(&mut self, state_number: u32) -> Result<(), StoreError> {
        self.resident = CachedRows::load(&self.disk, state_number)?;
        self.v3.load(&Current(&self.disk, state_number)).map_err(broken)
    }
}

fn damaged_snapshot(why: String) -> StoreError {
    StoreError::Broken { path: "snapshot".into(), why }
}
