//! `Batch` applies committed commands to the etcd v3 keyspace, whose in-memory state is the
//! `Machine`. Each is fully checked before its first change, so none is rolled back. The caller
//! runs `Batch::apply` for each command, and commits the *rows* (entries of the underlying store)
//! that `finish` returns. Read this file first, then `batch/dispatch.rs`.

mod access;
mod dispatch;
mod import;
mod keys;
mod leases;

use bytes::Bytes;
use etcd_proto::times::TimeMark;
use etcd_proto::{Error, Event};

use crate::machine::Machine;
use crate::machine::changes::Changes;
use crate::machine::controls::Controls;
use crate::read::query::Query;
use crate::rows::{Lease, Meta, Position, RowWrite, Rows, write_lease};

/// The most bytes of watch events that a batch builds. Beyond it, watchers must read the history.
const MAX_EVENT_BYTES: usize = 8 << 20;
/// The store's approximate overhead per row.
const ROW_BYTES: usize = 32;

/// Commands whose rows are committed together.
pub struct Batch<'a, R> {
    pub(crate) machine: &'a mut Machine,
    rows: Pending<R>,
    /// The revision numbers and other counters at the start of the batch.
    before: Meta,
    /// The users, roles and alarms at the start of the batch.
    controls_before: Controls,
    /// The position of the current command's next change: a revision, and a number within it.
    next: Position,
    row_bytes: usize,
    event_bytes: usize,
    /// The writes of the rows that record the wall-clock times of revisions.
    time_rows: Vec<RowWrite>,
    /// The watch events and other changes to publish after the commit. Its `events` are `None` once
    /// they have been dropped as too large.
    changes: Changes,
}

/// Committed rows, and the history rows that a batch has appended, so that its later commands can
/// read them. History rows are keyed by position, so `history` is sorted.
struct Pending<R> {
    committed: R,
    history: Vec<RowWrite>,
}

impl<R: Rows> Rows for Pending<R> {
    fn get(&self, row: &[u8]) -> Result<Option<Bytes>, Error> {
        match self.history.binary_search_by_key(&row, |(row, _)| row) {
            Ok(at) => Ok(self.history[at].1.clone()),
            Err(_) => self.committed.get(row),
        }
    }

    fn keys(&self, from: &[u8], to: &[u8], limit: usize) -> Vec<Vec<u8>> {
        let pending = self.history.iter().map(|(row, _)| row);
        let pending = pending.filter(|row| (from..to).contains(&row.as_slice())).cloned();
        self.committed.keys(from, to, limit).into_iter().chain(pending).take(limit).collect()
    }
}

impl<'a, R: Rows> Batch<'a, R> {
    /// Begins a batch on the committed `rows`. If `has_previous`, its events include `prev_kv`.
    pub fn new(machine: &'a mut Machine, rows: R, has_previous: bool) -> Self {
        Batch {
            before: machine.meta,
            controls_before: machine.controls.clone(),
            machine,
            rows: Pending { committed: rows, history: Vec::new() },
            next: Position::default(),
            row_bytes: 0,
            event_bytes: 0,
            time_rows: Vec::new(),
            changes: Changes { events: Some(Vec::new()), has_previous, ..Changes::default() },
        }
    }

    /// The approximate size of the batch's rows and events.
    pub fn size_bytes(&self) -> usize {
        self.row_bytes + self.event_bytes + ROW_BYTES * self.time_rows.len()
    }

    /// The rows to commit atomically, and what changed; `None` if nothing did.
    pub fn finish(self) -> Option<(Vec<RowWrite>, Changes)> {
        let meta @ Meta { revision, compacted, .. } = self.machine.meta;
        assert!(revision >= self.before.revision, "revisions only rise");
        assert!(compacted >= self.before.compacted, "compacted revisions stay compacted");
        let controls = self.machine.controls.writes_since(&self.controls_before);
        let has_changed_access = !controls.is_empty();
        let has_other_rows = !self.changes.leases.is_empty() || !self.time_rows.is_empty();
        if meta == self.before && !has_other_rows && !has_changed_access {
            return None;
        }
        let mut writes = self.rows.history;
        writes.extend(self.changes.leases.iter().map(|(id, lease)| write_lease(*id, *lease)));
        writes.extend(controls);
        writes.extend(self.time_rows);
        writes.push(meta.write());
        Some((writes, Changes { revision, compacted, has_changed_access, ..self.changes }))
    }

    fn query(&self, budget_bytes: usize) -> Query<'_> {
        Query { index: &self.machine.index, rows: &self.rows, budget_bytes, spare_work_bytes: 0 }
    }

    /// Adds the history row of one change, and advances `next` within the current revision.
    fn append(&mut self, (row, value): RowWrite) {
        self.row_bytes += ROW_BYTES + row.len() + value.as_ref().map_or(0, Bytes::len);
        self.rows.history.push((row, value));
        self.machine.meta.revision = self.next.revision;
        self.next.sub += 1;
    }

    /// Stores the wall-clock time of the next revision, and of later ones until the next call.
    fn mark_time(&mut self, time_ms: i64) {
        let mark = TimeMark { revision: self.next.revision, time_ms };
        self.machine.index.write().times.push(mark, &mut self.time_rows);
        self.trim_times();
    }

    fn trim_times(&mut self) {
        self.machine.index.write().times.trim(self.machine.meta.compacted, &mut self.time_rows);
    }

    fn set_lease(&mut self, id: i64, lease: Option<Lease>) {
        match lease {
            Some(lease) => self.machine.index.write().leases.insert(lease),
            None => self.machine.index.write().leases.remove(id),
        };
        self.row_bytes += ROW_BYTES + size_of::<Lease>();
        self.changes.leases.push((id, lease));
    }

    /// Adds a watch event, or drops all events if they have become too large. The `bool` tells
    /// `event` whether to include `prev_kv`. If reading `prev_kv` would wait for the disk, this
    /// event and the batch's later ones go without it, and watchers that need it read the history.
    fn emit(
        &mut self,
        event: impl Fn(&mut Query, bool) -> Result<Event, Error>,
    ) -> Result<(), Error> {
        // The events are put back only at the end, so an early return drops them all.
        let Some(mut events) = self.changes.events.take() else { return Ok(()) };
        let (mut query, mut found) = (self.query(MAX_EVENT_BYTES - self.event_bytes), None);
        // Try with `prev_kv` first. `without_waiting` returns false if that needed the disk, and
        // then `found` is discarded and the event is built again without it.
        let has_previous = self.changes.has_previous
            && self.rows.committed.without_waiting(&mut || found = Some(event(&mut query, true)));
        match found.filter(|_| has_previous).unwrap_or_else(|| event(&mut query, false)) {
            Err(Error::ResponseTooLarge) => return Ok(()),
            event => events.push(event?),
        }
        self.event_bytes = MAX_EVENT_BYTES - query.budget_bytes;
        (self.changes.events, self.changes.has_previous) = (Some(events), has_previous);
        Ok(())
    }
}
