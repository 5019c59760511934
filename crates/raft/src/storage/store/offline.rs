//! Reads the contents of a stopped replica, as if its whole Raft log were committed. Offline
//! commands such as `gryadka-etcd snapshot save` use it. *v2* and *v3* are etcd's two APIs, and
//! *raw* is this server's own key-value API.
//!
//! The replica does not know which of its unapplied entries were acknowledged. They are applied in
//! memory only, so the replica can still rejoin its cluster afterwards.

use std::collections::BTreeMap;

use bytes::Bytes;
use identity::{ClusterId, Nonce};
use mvcc::{Error, Rows};
use storage::{Disk, StoreError};

use super::Store;
use crate::state_machine::state::Members;
use crate::state_machine::v3_rows::{Current, SnapshotView, broken};
use crate::support::clock::Clock;
use crate::types::command::{LogCommand, RestoreBatch};
use crate::types::{LogId, Payload, Request};

/// The contents of a stopped replica.
pub struct OfflineState {
    /// The replica's cluster, if it is known.
    pub cluster: Option<ClusterId>,
    /// The membership after the last entry of the log.
    pub members: Members,
    /// The last entry of the log, whether or not it was committed.
    pub last: Option<LogId>,
    /// Whether the replica may also hold keys of the raw or v2 API, besides those of v3.
    pub has_other_keys: bool,
    store: Store,
}

impl OfflineState {
    /// Reads the state and the log, except for the v3 keyspace. Fails while a restore is
    /// unfinished. `drawn` is a fresh random number. It becomes the ID of a new store, and tags the
    /// store's next generation (a counter that exposes stale copies) if opening begins one.
    pub fn open(disk: Disk, drawn: Nonce) -> Result<OfflineState, String> {
        // `false` skips the v3 keyspace, which is slow to load.
        let store = Store::open_parts(disk, drawn, Clock::default(), false);
        OfflineState::of(store.map_err(|error| error.to_string())?)
    }

    pub(super) fn of(store: Store) -> Result<OfflineState, String> {
        // `admits(None)` asks whether a client may write, which an unfinished restore forbids.
        if store.cluster().is_some() && !store.state.restore_mark().admits(None) {
            return Err("a restore with gryadkactl is unfinished".into());
        }
        let mut has_other_keys = false;
        // `export_with_v3` passes only raw and v2 keys to this callback, and returns the v3
        // keyspace separately. One chunk is enough, so the callback returns `false` to stop.
        let look = &mut |nodes: Vec<_>| {
            has_other_keys |= !nodes.is_empty();
            false
        };
        store.state.export_with_v3(look).map_err(|error| error.to_string())?;
        let summary = store.state.summary();
        let (mut members, mut last) = (Members::clone(&summary.members), summary.applied.last);
        // `Receipts` (the IDs of forwarded writes) and `Repair` (a repair step) write no keys.
        let is_other = |command: &LogCommand| {
            !matches!(command, LogCommand::Receipts(_) | LogCommand::Repair(_))
                && v3_proposal(command).is_none()
        };
        let read = store.for_each_unapplied(|entry| {
            last = Some(entry.log_id);
            match entry.payload {
                Payload::Membership(membership) => members.change(entry.log_id, membership),
                Payload::Normal(Request::Publish(it)) => drop(members.publish(&it)),
                Payload::Normal(Request::Submit(_)) => has_other_keys = true,
                Payload::Normal(Request::Execute(it)) => has_other_keys |= it.iter().any(is_other),
                // `Raise` changes only cluster metadata, such as the feature level.
                Payload::Normal(Request::Raise(_)) | Payload::Blank => {}
            }
        });
        read.map_err(|error| error.to_string())?;
        Ok(OfflineState { cluster: store.cluster(), members, last, has_other_keys, store })
    }

    /// Loads the v3 keyspace after the last entry of the log, which takes time for each version.
    pub fn load_v3(&self) -> Result<mvcc::Reader, StoreError> {
        let (disk, state_number) = (&self.store.disk, self.store.state.summary().state_number);
        let mut machine = mvcc::Machine::default();
        machine.load(&Current(disk, state_number)).map_err(broken)?;
        // `false` omits previous values from the watch events, which are not used here.
        let mut batch = mvcc::Batch::new(&mut machine, Current(disk, state_number), false);
        let mut failure = None;
        self.store.for_each_unapplied(|entry| {
            if let Payload::Normal(Request::Execute(commands)) = entry.payload {
                for proposal in commands.iter().filter_map(v3_proposal) {
                    failure = failure.take().or_else(|| batch.apply(proposal).err());
                }
            }
        })?;
        failure.map_or(Ok(()), |error| Err(broken(error)))?;
        let newer = batch.finish().into_iter().flat_map(|(rows, _)| rows).collect();
        let stored = SnapshotView(disk.view().into(), state_number);
        Ok(mvcc::Reader::new(machine.moment(), Overlay { stored, newer }))
    }
}

fn v3_proposal(command: &LogCommand) -> Option<&mvcc::Proposal> {
    match command {
        LogCommand::V3(it) | LogCommand::Restore(_, RestoreBatch::V3(it)) => Some(it),
        _ => None,
    }
}

/// Stored rows, overlaid with in-memory changes. `None` removes a row.
struct Overlay {
    stored: SnapshotView,
    newer: BTreeMap<Vec<u8>, Option<Bytes>>,
}

impl Rows for Overlay {
    fn get(&self, row: &[u8]) -> Result<Option<Bytes>, Error> {
        self.newer.get(row).map_or_else(|| self.stored.get(row), |value| Ok(value.clone()))
    }

    fn keys(&self, from: &[u8], to: &[u8], limit: usize) -> Vec<Vec<u8>> {
        let newer = || self.newer.range(from.to_vec()..).take_while(|(row, _)| row[..] < *to);
        // Fetch extra stored rows, to make up for those that the overlay removes.
        let removed = newer().filter(|(_, value)| value.is_none()).count();
        let mut rows = self.stored.keys(from, to, limit.saturating_add(removed));
        rows.retain(|row| !self.newer.contains_key(row));
        rows.extend(
            newer().filter(|(_, value)| value.is_some()).take(limit).map(|it| it.0.clone()),
        );
        rows.sort_unstable();
        rows.truncate(limit);
        rows
    }
}
