//! The readable history as etcd stores it: one record per changed key, in the order of revisions.
//!
//! A `Timeline` exports it in two parts: the older versions that were still live at the compacted
//! revision, and then every change from that revision on.
//!
//! Our store differs from etcd's: it has one *row* per change, at a `Position` (a revision and a
//! number within it). So the row of a range deletion expands to a record for each deleted key. An
//! imported key's row has a new position, but keeps its original `mod_revision`.

use std::cell::Cell;
use std::ops::Range;

use etcd_proto::encoding::KeyValueRef;
use etcd_proto::{Error, KeyValue};

use crate::index::versions::Versions;
use crate::key_range::Span;
use crate::read::reader::Reader;
use crate::rows::{
    Attributes, Change, ChangeVisitor, Lease, Meta, Position, history, load_leases, visit_history,
};

/// The batch size for sorting versions older than the compaction. Each batch takes one index scan.
const SORTED_KEYS: usize = if cfg!(test) { 2 } else { 1 << 19 };

/// How many rows are stepped through to reach the next wanted row, before seeking to it instead.
const NEAR_ROWS: usize = if cfg!(test) { 2 } else { 8 };

/// One change of one key.
#[derive(Clone, Debug, PartialEq)]
pub struct Record {
    /// The revision of the change. In a put, this is also the key's `mod_revision`.
    pub revision: i64,
    /// Orders the records of a revision.
    pub sub: u32,
    /// The key's new version. For a deletion, only `key` is set.
    pub kv: KeyValue,
}

/// A reader's whole history, for export to etcd. It may be newer than [`Reader::revision`].
pub struct Timeline<'a> {
    /// The current revision. It may have no record if it is also the compacted revision.
    pub revision: i64,
    /// The oldest readable revision; -1 before the first compaction.
    pub compacted: i64,
    /// The current leases.
    pub leases: Vec<Lease>,
    reader: &'a Reader,
}

impl Reader {
    /// Returns the readable history, for export to etcd.
    pub fn timeline(&self) -> Result<Timeline<'_>, Error> {
        let rows = self.query().rows;
        let Meta { revision, compacted, .. } = Meta::load(rows)?;
        Ok(Timeline { revision, compacted, leases: load_leases(rows)?, reader: self })
    }
}

/// Takes a record's revision, its number in that revision and its key-value pair, and returns
/// whether to continue.
pub type RecordVisitor<'a> = dyn FnMut(i64, u32, KeyValueRef) -> bool + 'a;

impl Timeline<'_> {
    /// Visits the [records](Record), which do not depend on how far physical compaction has got. If
    /// `with_values` is false, each value is replaced by as many zeros, and none is read from disk.
    pub fn visit(&self, with_values: bool, visit: &mut RecordVisitor) -> Result<(), Error> {
        let (index, mut next, goes_on) =
            (self.reader.query().index, Position::default(), Cell::new(true));
        let mut record = |revision, kv: KeyValueRef| {
            let sub = if revision == next.revision { next.sub } else { 0 };
            next = Position { revision, sub: sub + 1 };
            goes_on.set(visit(revision, sub, kv));
            goes_on.get()
        };
        let mut expand = |position: Position, change: Change, value: &[u8]| match change {
            Change::Put { key, attributes } => {
                let Attributes { create_revision, mod_revision, version, lease, .. } = attributes;
                let kv = KeyValueRef { key, create_revision, mod_revision, version, value, lease };
                record(mod_revision, kv)
            }
            Change::Delete { key, end, .. } => index
                .deleted_from(Span::new(key, end), position, &[])
                .all(|key| record(position.revision, KeyValueRef { key: &key, ..<_>::default() })),
        };
        let (mut kept, start) = (self.kept().peekable(), Position::start_of(self.compacted));
        // First come the older versions that the compaction kept. Their rows are mostly adjacent,
        // so one pass takes as many of them as it can.
        while let Some(&first) = kept.peek().filter(|_| goes_on.get()) {
            let mut passed_rows = 0;
            self.visit_changes(first..start, with_values, &mut |position, change, value| {
                passed_rows += 1;
                if kept.next_if_eq(&position).is_some() {
                    passed_rows = 0;
                    if !expand(position, change, value) {
                        return Ok(false);
                    }
                }
                let Some(&wanted) = kept.peek() else { return Ok(false) };
                // Imported rows may lie in any order, so the next one is either adjacent or far.
                let is_imported = matches!(change, Change::Put { attributes, .. }
                    if attributes.mod_revision != position.revision);
                Ok(match is_imported {
                    true => wanted == Position { sub: position.sub + 1, ..position },
                    false => wanted > position && passed_rows < NEAR_ROWS,
                })
            })?;
            // If the pass did not even find its first row, a later compaction has removed it.
            (kept.peek() != Some(&first)).ok_or(Error::Compacted)?;
        }
        if !goes_on.get() {
            return Ok(());
        }
        let recent = start..Position::after(self.revision);
        self.visit_changes(recent, with_values, &mut |at, change, it| Ok(expand(at, change, it)))
    }

    fn visit_changes(
        &self,
        positions: Range<Position>,
        with_values: bool,
        visit: &mut ChangeVisitor,
    ) -> Result<(), Error> {
        let (rows, mut zeros) = (self.reader.query().rows, Vec::new());
        if with_values {
            return visit_history(rows, positions, visit);
        }
        for stored in history(rows, positions) {
            let stored = stored?;
            let change = stored.change()?;
            if let Change::Put { attributes, .. } = change {
                zeros.resize(attributes.value_bytes, 0);
            }
            if !visit(stored.position, change, &zeros)? {
                break;
            }
        }
        Ok(())
    }

    /// The positions of the older versions that the compaction kept. They are ordered by
    /// `mod_revision`, which for an imported key is not the revision of its position. To bound the
    /// memory, each scan of the index collects only the next batch: the positions above `after` and
    /// below `limit`.
    fn kept(&self) -> impl Iterator<Item = Position> {
        let (index, compacted) = (self.reader.query().index, self.compacted);
        let (mut after, mut is_done) = (None, compacted <= 0);
        let next_batch = move || {
            if is_done {
                return None;
            }
            let (mut batch, mut limit) = (Vec::new(), None);
            let mut scan = index.scan(Span::ALL, Position::start_of(compacted));
            let pick = |versions: Versions| {
                let live = versions.live_before(Position::after(compacted))?;
                (live.position.revision < compacted)
                    .then_some((live.attributes.mod_revision, live.position))
            };
            while !scan.is_done() {
                let is_due =
                    |it: &(i64, Position)| Some(*it) > after && limit.is_none_or(|end| *it < end);
                scan.visit_chunk(|_, versions| batch.extend(pick(versions).filter(is_due)));
                if batch.len() >= 2 * SORTED_KEYS {
                    limit = Some(*batch.select_nth_unstable(SORTED_KEYS).1);
                    batch.truncate(SORTED_KEYS);
                }
            }
            batch.sort_unstable();
            (after, is_done) = (batch.last().copied(), limit.is_none());
            Some(batch)
        };
        std::iter::from_fn(next_batch).flatten().map(|(_, position)| position)
    }
}
