//! When a snapshot is due, and what of the log is kept behind it.
//!
//! Members that are a little behind get entries, which takes less than a snapshot.
//! So some are kept behind the newest snapshot, bounded in number and in bytes; the
//! rest goes, and a member that lacks it gets the snapshot. Two exceptions:
//!
//! - While a member is sent a snapshot, what comes after that snapshot stays: under
//!   load the member would have to begin anew for ever.
//! - openraft keeps what it is sending. A member that is slow for good would have
//!   the log grow without end: it gets no more entries once the newest snapshot is
//!   smaller than those before it that the member lacks.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use super::log::SharedLog;
use super::snapshot::Snapshots;
use crate::machine::state::State;
use crate::settings::Settings;
use crate::support::lock::lock;
use identity::ReplicaId;

/// The limits on a full disk, where the log must not hold on to deleted values. What is kept is
/// what a member that filled up earlier can still take from its reserve.
const FULL_SNAPSHOT_BYTES: u64 = 1 << 20;
const FULL_KEEP_BYTES: u64 = disk::RESERVE_BYTES / 2;

/// What is kept of a log.
pub struct Retention {
    log: SharedLog,
    state: State,
    snapshots: Snapshots,
    /// A snapshot is due after so many bytes.
    snapshot_bytes: u64,
    /// So many entries stay behind one at most.
    keep_entries: u64,
    /// They have so many bytes at most.
    keep_bytes: u64,
    /// Up to which entry the snapshots go that members are being sent.
    sent: Mutex<BTreeMap<ReplicaId, u64>>,
}

/// A snapshot is being sent, as long as this is held.
pub struct Sending<'a>(&'a Retention, ReplicaId);

impl Drop for Sending<'_> {
    fn drop(&mut self) {
        lock(&self.0.sent).remove(&self.1);
    }
}

impl Retention {
    /// Of the log of a replica with these settings.
    pub fn new(
        (state, log): (State, SharedLog),
        snapshots: Snapshots,
        settings: &Settings,
    ) -> Arc<Self> {
        Arc::new(Retention {
            log,
            state,
            snapshots,
            snapshot_bytes: settings.snapshot_bytes,
            keep_entries: settings.keep_entries,
            keep_bytes: settings.keep_bytes,
            sent: Mutex::default(),
        })
    }

    /// The last entry that the newest snapshot has.
    fn newest(&self) -> Option<u64> {
        self.snapshots.newest()?.last_log_id.map(|id| id.index)
    }

    /// Whether a snapshot up to `applied` would cover enough bytes that the newest one
    /// does not.
    pub fn is_snapshot_due(&self, applied: Option<u64>) -> bool {
        lock(&self.log).sizes.between(self.newest(), applied)
            > self.limit(self.snapshot_bytes, FULL_SNAPSHOT_BYTES)
    }

    fn limit(&self, configured: u64, when_full: u64) -> u64 {
        if self.state.is_disk_full() { configured.min(when_full) } else { configured }
    }

    /// The last entry that goes, if there is one that is still there.
    pub fn purge_upto(&self) -> Option<u64> {
        let newest = self.newest()?;
        let keep_bytes = self.limit(self.keep_bytes, FULL_KEEP_BYTES);
        let last_beyond = lock(&self.log).sizes.last_beyond(newest, keep_bytes);
        let upto = newest.checked_sub(self.keep_entries).max(last_beyond)?;
        let sent: Vec<u64> = lock(&self.sent).values().copied().collect();
        let needed = sent.into_iter().filter(|index| !self.is_snapshot_better(Some(*index)));
        let upto = needed.fold(upto, u64::min);
        let is_there = lock(&self.log).purged.is_none_or(|purged| purged.index < upto);
        is_there.then_some(upto)
    }

    /// Whether who has the log up to an entry should get the newest snapshot instead of
    /// the entries before that: they are more than is kept, and larger than it.
    pub fn is_snapshot_better(&self, matched: Option<u64>) -> bool {
        self.newest().is_some_and(|newest| {
            let log = lock(&self.log);
            let lacking = log.sizes.between(matched, Some(newest));
            let state_bytes = self.state.disk_bytes().saturating_sub(log.sizes.bytes());
            lacking > self.keep_bytes.max(state_bytes)
        })
    }

    /// Keeps what comes after a snapshot while a member is sent it.
    pub fn note_sending(&self, to: ReplicaId, upto: u64) -> Sending<'_> {
        lock(&self.sent).insert(to, upto);
        Sending(self, to)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::state::Summary;
    use crate::storage::snapshot::Blocking;
    use crate::types::{LogId, SnapshotMeta};
    use disk::{Disk, Durability, SimulatedDirectory, Space, Writes};
    use identity::OwnCluster;

    /// Of entries 1 to 10 of 1,000 bytes each, with a snapshot up to the eighth. The state
    /// has so many bytes.
    fn retention(keep_entries: u64, keep_bytes: u64, state_bytes: usize) -> Retention {
        let directory = tempfile::tempdir().unwrap();
        let snapshots =
            Snapshots::open(directory.path(), OwnCluster::default(), Blocking::AtOnce).unwrap();
        let last_log_id = Some(LogId::new_term_index(1, 8));
        snapshots.note(SnapshotMeta { last_log_id, ..SnapshotMeta::default() });
        let log = SharedLog::default();
        (1..=10).for_each(|index| lock(&log).sizes.push(index, 1000));
        let disk = Disk::simulated(&SimulatedDirectory::default(), 64 << 10);
        let mut writes = Writes::default();
        writes.put(Space::Meta, b"all".as_slice(), vec![0; 10_000 + state_bytes]);
        disk.commit(writes, Durability::Later).unwrap();
        let state = State::new(disk, Summary::default());
        let sent = Mutex::default();
        Retention { log, state, snapshots, snapshot_bytes: 1500, keep_entries, keep_bytes, sent }
    }

    #[test]
    fn what_is_kept_is_bounded_in_number_and_in_bytes() {
        for (keep_entries, keep_bytes, upto) in [
            (5, 1 << 20, Some(3)),
            (5, 2500, Some(6)),
            (0, 2500, Some(8)),
            (5, 0, Some(8)),
            (9, 1 << 20, None),
        ] {
            let retention = retention(keep_entries, keep_bytes, 100);
            assert_eq!(retention.purge_upto(), upto, "{keep_entries} {keep_bytes}");
            lock(&retention.log).purged = Some(LogId::new_term_index(1, 8));
            assert_eq!(retention.purge_upto(), None, "it is gone already");
        }
        let retention = retention(0, 0, 100);
        assert_eq!([9, 10].map(|applied| retention.is_snapshot_due(Some(applied))), [false, true]);
    }

    #[test]
    fn members_that_catch_up_get_entries_unless_a_snapshot_is_smaller() {
        let retention = retention(0, 2500, 4500);
        assert_eq!([3, 4].map(|index| retention.is_snapshot_better(Some(index))), [true, false]);
        let small = retention.note_sending(2, 3);
        assert_eq!(retention.purge_upto(), Some(8));
        let large = retention.note_sending(3, 4);
        assert_eq!(retention.purge_upto(), Some(4));
        drop(large);
        assert_eq!(retention.purge_upto(), Some(8));
        drop(small);
    }
}
