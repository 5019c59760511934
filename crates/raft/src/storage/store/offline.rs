//! Reads the contents of a stopped replica, as if its whole Raft log were committed.
//!
//! The replica does not know which of its unapplied entries were acknowledged. They are applied in
//! memory only, so the replica can still rejoin its cluster afterwards.

use std::collections::BTreeMap;

use bytes::Bytes;
use mvcc::{Error, Rows};
use storage::StoreError;

use super::Store;
use crate::state_machine::command::{LogCommand, RestoreBatch};
use crate::state_machine::state::Members;
use crate::state_machine::v3_rows::{Current, SnapshotView, broken};
use crate::types::{LogId, Payload, Request};

/// The contents of a stopped replica.
pub struct OfflineState {
    /// A reader of the v3 keyspace after the last entry of the log.
    pub v3: mvcc::Reader,
    /// The membership after the last entry of the log.
    pub members: Members,
    /// The last entry of the log, whether or not it was committed.
    pub last: Option<LogId>,
    /// Whether the replica may also hold keys of the raw or v2 API, which `v3` does not show.
    pub has_other_keys: bool,
}

impl Store {
    /// Reads the state and the log. Fails while a restore is unfinished.
    pub fn into_offline_state(mut self) -> Result<OfflineState, String> {
        if !self.state.restore_mark().admits(None) {
            return Err("a restore with gryadkactl is unfinished".into());
        }
        let mut has_other_keys = false;
        let look = &mut |nodes: Vec<_>| {
            has_other_keys |= !nodes.is_empty();
            false
        };
        self.state.export_with_v3(look).map_err(|error| error.to_string())?;
        self.apply_in_memory(has_other_keys).map_err(|error| error.to_string())
    }

    fn apply_in_memory(&mut self, mut has_other_keys: bool) -> Result<OfflineState, StoreError> {
        let (summary, mut machine) = (self.state.summary(), std::mem::take(&mut self.v3));
        let (mut members, mut last) = (Members::clone(&summary.members), summary.applied.last);
        let mut batch =
            mvcc::Batch::new(&mut machine, Current(&self.disk, summary.state_number), false);
        let mut failure = None;
        self.for_each_unapplied(|entry| {
            last = Some(entry.log_id);
            match entry.payload {
                Payload::Membership(membership) => members.change(entry.log_id, membership),
                Payload::Normal(Request::Publish(it)) => drop(members.publish(&it)),
                Payload::Normal(Request::Submit(_)) => has_other_keys = true,
                Payload::Normal(Request::Execute(commands)) => {
                    for command in commands {
                        match command {
                            LogCommand::V3(it) | LogCommand::Restore(_, RestoreBatch::V3(it)) => {
                                failure = failure.take().or_else(|| batch.apply(&it).err());
                            }
                            LogCommand::Receipts(_) | LogCommand::Repair(_) => {}
                            _ => has_other_keys = true,
                        }
                    }
                }
                Payload::Normal(Request::Raise(_)) | Payload::Blank => {}
            }
        })?;
        failure.map_or(Ok(()), |error| Err(broken(error)))?;
        let newer = batch.finish().into_iter().flat_map(|(rows, _)| rows).collect();
        let stored = SnapshotView(self.disk.view().into(), summary.state_number);
        let v3 = mvcc::Reader::new(machine.moment(), Overlay { stored, newer });
        Ok(OfflineState { v3, members, last, has_other_keys })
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
