//! Decides when a snapshot is due, and which of the Raft log entries that it covers are kept. The
//! replica's background task polls `is_snapshot_due` and `purge_upto`, and has openraft act on
//! them.
//!
//! Sending entries to a slightly lagging member is cheaper than sending a snapshot. So some entries
//! before the newest snapshot are kept, bounded in number and in bytes. The rest are purged, and a
//! member that needs them gets the snapshot. The exceptions:
//!
//! - If the state is larger than `keep_bytes`, the entries that a member lacks are kept until they
//!   exceed the state, their index takes too much memory, or the disk runs short.
//! - When the store is idle, or on request, entries that no member lacks are trimmed further.
//! - While a snapshot is being sent, the entries after it are kept. Otherwise, under load, its
//!   receiver would have to start over forever.
//! - openraft keeps the entries that it is sending, so a permanently slow member would make the log
//!   grow without bound. It gets no more entries once the snapshot is smaller than those it lacks.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use identity::ReplicaId;
use os::lock;
use tokio::time::Instant;

use super::log::SharedLog;
use super::snapshot::Snapshots;
use crate::settings::Settings;
use crate::state_machine::state::State;

/// The caps on `snapshot_bytes` and `keep_bytes` on a full disk, where the log must not retain
/// deleted values. The kept entries must fit into the disk reserve of another full member.
const FULL_SNAPSHOT_BYTES: u64 = 1 << 20;
const FULL_KEEP_BYTES: u64 = storage::RESERVE_BYTES / 2;

/// The size of the entries that are kept before the newest snapshot while the store is idle.
const REST_BYTES: u64 = 8 << 20;
/// A lagging member's entries stay only if free disk exceeds this plus 1/4 of the state's size.
const AMPLE_BYTES: u64 = 256 << 20;

/// How much of the log another member is known to have.
pub enum MemberProgress {
    /// The member has the entries up to this index.
    Has(u64),
    /// The member may need any entry.
    Unknown,
}

/// The policy for purging the Raft log.
pub struct Retention {
    log: SharedLog,
    state: State,
    snapshots: Snapshots,
    /// A snapshot is due after this many bytes of entries.
    snapshot_bytes: u64,
    /// The maximum number of entries that are kept before a snapshot.
    keep_entries: u64,
    /// The maximum total size of the entries that are kept before a snapshot, in bytes.
    keep_bytes: u64,
    /// The last index of the snapshot that is being sent to each member.
    sent: Mutex<BTreeMap<ReplicaId, u64>>,
    /// The last log index that each other member is known to have. It needs the entries after that.
    positions: Mutex<BTreeMap<ReplicaId, Option<u64>>>,
    /// Until this time, the log is trimmed as if the store were idle.
    trims_until: Mutex<Option<Instant>>,
}

/// Keeps the entries after a snapshot from being purged, until this guard is dropped.
pub struct Sending<'a>(&'a Retention, ReplicaId);

impl Drop for Sending<'_> {
    fn drop(&mut self) {
        lock(&self.0.sent).remove(&self.1);
    }
}

impl Retention {
    /// Creates the policy for a replica with these settings.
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
            positions: Mutex::default(),
            trims_until: Mutex::default(),
        })
    }

    fn newest(&self) -> Option<u64> {
        self.snapshots.newest_index()
    }

    /// Replaces what is known of the members that may need entries.
    pub(crate) fn note_members(&self, members: impl Iterator<Item = (ReplicaId, MemberProgress)>) {
        let (purged, mut positions) = (self.purged(), lock(&self.positions));
        let position = |(id, standing)| match standing {
            MemberProgress::Has(index) => (id, Some(index)),
            MemberProgress::Unknown => (id, positions.get(&id).copied().unwrap_or(purged)),
        };
        *positions = members.map(position).collect();
    }

    /// Trims the log as if the store were idle, until the time `end`. Returns whether the log is
    /// large enough for that to free anything.
    pub(crate) fn trim_until(&self, end: Instant) -> bool {
        *lock(&self.trims_until) = Some(end);
        self.is_trimmed()
    }

    /// Whether the log is large, and is to be trimmed because the store is idle or on request.
    fn is_trimmed(&self) -> bool {
        let is_requested = lock(&self.trims_until).is_some_and(|end| Instant::now() < end);
        let log_bytes = lock(&self.log).sizes.bytes();
        log_bytes > 2 * REST_BYTES && (is_requested || self.state.disk().log().is_resting())
    }

    /// Whether the entries between the newest snapshot and `applied` are large enough for another.
    pub(crate) fn is_snapshot_due(&self, applied: Option<u64>) -> bool {
        let limit = self.limit(self.snapshot_bytes, FULL_SNAPSHOT_BYTES);
        let limit = if self.is_trimmed() { limit.min(REST_BYTES / 2) } else { limit };
        lock(&self.log).sizes.between(self.newest(), applied) > limit
    }

    fn limit(&self, configured: u64, when_full: u64) -> u64 {
        if self.state.is_disk_full() { configured.min(when_full) } else { configured }
    }

    /// The index of the last purged entry.
    pub(crate) fn purged(&self) -> Option<u64> {
        lock(&self.log).purged.map(|id| id.index)
    }

    fn state_bytes(&self) -> u64 {
        let log_bytes = lock(&self.log).sizes.bytes();
        self.state.disk_bytes().saturating_sub(log_bytes)
    }

    /// The index up to which the log should be purged, or `None` if there is nothing to purge.
    pub(crate) fn purge_upto(&self) -> Option<u64> {
        let (newest, purged, state_bytes) = (self.newest()?, self.purged(), self.state_bytes());
        let keep_bytes = self.limit(self.keep_bytes, FULL_KEEP_BYTES);
        let last_beyond = |bytes| lock(&self.log).sizes.last_beyond(newest, bytes);
        // Begin with the usual bounds, and then apply the exceptions listed at the top.
        let mut upto = newest.checked_sub(self.keep_entries).max(last_beyond(keep_bytes));
        let positions = Vec::from_iter(lock(&self.positions).values().copied());
        let can_catch_up = |it: &Option<u64>| *it >= purged && !self.is_snapshot_better(*it);
        // The position of the furthest-behind member that should still get entries, not a snapshot.
        let needed = positions.into_iter().filter(can_catch_up).min().unwrap_or(Some(newest));
        if self.is_trimmed() {
            // Purge down to `REST_BYTES`, but take no further entry that such a member lacks.
            upto = upto.max(last_beyond(REST_BYTES).min(needed));
        }
        let has_space = || self.state.disk().log().free_bytes() > AMPLE_BYTES + state_bytes / 4;
        if needed < upto && state_bytes > self.keep_bytes.max(REST_BYTES) && has_space() {
            // A large state is costly to send, so keep all the entries that this member lacks.
            upto = needed;
        }
        // Keep the entries after each snapshot in transit, unless a newer one would be cheaper.
        let sent: Vec<u64> = lock(&self.sent).values().copied().collect();
        let needed = sent.into_iter().filter(|index| !self.is_snapshot_better(Some(*index)));
        Some(needed.fold(upto?, u64::min)).filter(|upto| purged < Some(*upto))
    }

    /// Whether a member with the log up to `matched` should get the newest snapshot. It should if
    /// the entries that it lacks are too many, or larger than both `keep_bytes` and the state.
    pub(crate) fn is_snapshot_better(&self, matched: Option<u64>) -> bool {
        let rows = self.state.row_count() as u64;
        let max_entries =
            self.keep_entries.max(self.state.catch_up_limits().max_kept_entries(rows));
        self.newest().is_some_and(|newest| {
            let lacking = lock(&self.log).sizes.between(matched, Some(newest));
            let entries = newest.saturating_sub(matched.max(self.purged()).unwrap_or(0));
            entries > max_entries || (lacking > self.keep_bytes && lacking > self.state_bytes())
        })
    }

    /// Keeps the entries after a snapshot while it is being sent to a member.
    pub(crate) fn note_sending(&self, to: ReplicaId, upto: u64) -> Sending<'_> {
        lock(&self.sent).insert(to, upto);
        Sending(self, to)
    }
}

#[cfg(test)]
mod tests {
    use identity::OwnCluster;
    use storage::{Disk, Durability, SimulatedDirectory, Space, Writes};

    use super::*;
    use crate::state_machine::state::Summary;
    use crate::storage::snapshot::Blocking;
    use crate::types::{LogId, SnapshotMeta};

    /// The policy for a log with entries 1 to 10 of 1,000 bytes each, a snapshot up to entry 8, and
    /// a state of `state_bytes`.
    fn retention(keep_entries: u64, keep_bytes: u64, state_bytes: usize) -> Retention {
        let snapshots = Snapshots::new(OwnCluster::default(), Blocking::AtOnce);
        let last_log_id = Some(LogId::new_term_index(1, 8));
        snapshots.note(SnapshotMeta { last_log_id, ..SnapshotMeta::default() });
        let log = SharedLog::default();
        (1..=10).for_each(|index| lock(&log).sizes.push(index, 1000));
        let disk = Disk::simulated(&SimulatedDirectory::default(), 64 << 10 << (state_bytes >> 20));
        let mut writes = Writes::default();
        writes.put(Space::Meta, b"all".as_slice(), vec![0; 10_000 + state_bytes]);
        disk.commit(writes, Durability::Later).unwrap();
        let state = State::new(disk, Summary::default());
        let (sent, positions, trims_until) = Default::default();
        let snapshot_bytes = 1500;
        Retention {
            log,
            state,
            snapshots,
            snapshot_bytes,
            keep_entries,
            keep_bytes,
            sent,
            positions,
            trims_until,
        }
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

    #[test]
    fn no_more_entries_are_kept_for_a_member_than_fit_into_memory() {
        let retention = retention(0, 2500, 9 << 20);
        retention.note_members([(2, MemberProgress::Has(3))].into_iter());
        let _sending = retention.note_sending(3, 3);
        for (budget_bytes, upto) in [(320, 3), (319, 8)] {
            retention.state.set_memory_budget(budget_bytes);
            assert_eq!(retention.purge_upto(), Some(upto));
        }
    }

    #[test]
    fn entries_are_kept_for_an_absent_member_until_they_exceed_the_state() {
        let retention = retention(0, 2500, 9 << 20);
        retention
            .note_members([(2, MemberProgress::Has(3)), (3, MemberProgress::Has(9))].into_iter());
        assert_eq!(retention.purge_upto(), Some(3));
        // A new leader knows no position.
        retention.note_members([(2, MemberProgress::Unknown)].into_iter());
        assert_eq!(retention.purge_upto(), Some(3));
        retention.note_members([(4, MemberProgress::Unknown)].into_iter());
        assert_eq!(retention.purge_upto(), None);
        lock(&retention.log).sizes.push(11, 5 << 20);
        let last_log_id = Some(LogId::new_term_index(1, 11));
        retention.snapshots.note(SnapshotMeta { last_log_id, ..SnapshotMeta::default() });
        assert_eq!(retention.purge_upto(), Some(11));
    }
}
