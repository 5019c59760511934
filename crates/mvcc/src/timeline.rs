//! The readable history as etcd stores it: one record per changed key, in the order of revisions.

use std::ops::Range;

use bytes::Bytes;
use etcd_proto::{Error, KeyValue};

use crate::command::Lease;
use crate::index::live_before;
use crate::key_range::Span;
use crate::query::key_value;
use crate::reader::Reader;
use crate::rows::{Change, HistoryRow, Meta, Position, Version, history, load_leases};

/// How many keys from before the compaction one pass over the index puts in order.
const SORTED_KEYS: usize = if cfg!(test) { 2 } else { 1 << 19 };

/// One change of one key.
#[derive(Clone, Debug, PartialEq)]
pub struct Record {
    /// In a put, this is also the key's `mod_revision`.
    pub revision: i64,
    /// Orders the records of a revision.
    pub sub: u32,
    /// A deletion has only the key.
    pub kv: KeyValue,
}

/// The state of a reader's rows, which may be newer than [`Reader::revision`].
pub struct Timeline<'a> {
    /// The current revision. It has no record if it is the compacted one.
    pub revision: i64,
    /// The oldest readable revision; -1 before the first compaction.
    pub compacted: i64,
    /// The current leases.
    pub leases: Vec<Lease>,
    reader: &'a Reader,
}

impl Reader {
    /// Its history, for export to etcd.
    pub fn timeline(&self) -> Result<Timeline<'_>, Error> {
        let rows = self.query().rows;
        let Meta { revision, compacted, .. } = Meta::load(rows)?;
        Ok(Timeline { revision, compacted, leases: load_leases(rows)?, reader: self })
    }
}

impl Timeline<'_> {
    /// The same records each time, whatever has been reclaimed. Unless `with_values`, zeros stand
    /// in for the values, and none is read.
    pub fn records(&self, with_values: bool) -> impl Iterator<Item = Result<Record, Error>> {
        let rows = self.reader.query().rows;
        let kept = self.kept().flat_map(move |at| history(rows, only(at)));
        let recent =
            history(rows, Position::start_of(self.compacted)..Position::after(self.revision));
        let changes = kept.chain(recent).flat_map(move |row| {
            let (changes, error) = match row.and_then(|row| self.changes(&row, with_values)) {
                Ok(changes) => (Some(changes), None),
                Err(error) => (None, Some(Err(error))),
            };
            changes.into_iter().flatten().map(Ok).chain(error)
        });
        let mut next = Position::default();
        changes.map(move |change| {
            let (revision, kv) = change?;
            let sub = if revision == next.revision { next.sub } else { 0 };
            next = Position { revision, sub: sub + 1 };
            Ok(Record { revision, sub, kv })
        })
    }

    /// The positions of the older versions that the compaction kept. They are ordered by
    /// `mod_revision`, which for an imported key is not the revision of its position.
    fn kept(&self) -> impl Iterator<Item = Position> {
        let (index, compacted) = (self.reader.query().index, self.compacted);
        let (mut after, mut is_done) = (None, compacted <= 0);
        let next_batch = move || {
            if is_done {
                return None;
            }
            let (mut batch, mut limit) = (Vec::new(), None);
            let mut scan = index.scan(Span::ALL, Position::start_of(compacted));
            let pick = |versions: &[Version]| {
                let live = live_before(versions, Position::after(compacted))?;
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

    /// The keys that a row changes, with the revision of each record.
    fn changes(&self, row: &HistoryRow, with_values: bool) -> Result<Changed, Error> {
        let (query, position) = (self.reader.query(), row.position);
        Ok(match row.change()? {
            Change::Put { key, attributes } => {
                let value = match with_values {
                    true => Version { position, attributes }.value(key, query.rows)?,
                    false => vec![0; attributes.value_bytes].into(),
                };
                let kv = key_value(Bytes::copy_from_slice(key), attributes, value);
                Box::new(std::iter::once((attributes.mod_revision, kv)))
            }
            Change::Delete { key, end, .. } => {
                let keys = query.index.deleted_at(Span::new(key, end), position, Span::ALL);
                Box::new(Vec::from_iter(keys).into_iter().map(move |key| {
                    (
                        position.revision,
                        KeyValue { key: key.into_vec().into(), ..KeyValue::default() },
                    )
                }))
            }
        })
    }
}

type Changed = Box<dyn Iterator<Item = (i64, KeyValue)>>;

fn only(position: Position) -> Range<Position> {
    position..Position { sub: position.sub + 1, ..position }
}
