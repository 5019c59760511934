//! The readable history as etcd stores it: one record per changed key, in the order of revisions.
//!
//! A `Timeline` exports it in two parts: the older versions that were still live at the compacted
//! revision, and then every change from that revision on.

use bytes::Bytes;
use etcd_proto::{Error, KeyValue};

use crate::command::Lease;
use crate::index::versions::Versions;
use crate::key_range::Span;
use crate::read::query::key_value;
use crate::read::reader::Reader;
use crate::rows::{
    Change, HistoryRow, Meta, Position, Version, history, load_leases, pages, values,
};

/// The batch size for sorting versions older than the compaction. Each batch takes one index scan.
const SORTED_KEYS: usize = if cfg!(test) { 2 } else { 1 << 19 };

/// How many rows are stepped through to reach the next wanted row, before seeking to it instead.
const NEAR_ROWS: usize = 256;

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

impl Timeline<'_> {
    /// Yields the records, which do not depend on how far physical compaction has got. If
    /// `with_values` is false, each value is replaced by as many zeros, and none is read from disk.
    pub fn records(&self, with_values: bool) -> impl Iterator<Item = Result<Record, Error>> {
        let rows = self.reader.query().rows;
        let recent =
            history(rows, Position::start_of(self.compacted)..Position::after(self.revision));
        let value_bytes =
            |row: &Result<HistoryRow, Error>| match row.as_ref().map(HistoryRow::change) {
                Ok(Ok(Change::Put { attributes, .. })) => attributes.value_bytes,
                _ => 0,
            };
        let changes = pages(self.kept_rows().chain(recent), value_bytes).flat_map(move |page| {
            let (changes, error) = match self.changes(page, with_values) {
                Ok(changes) => (changes, None),
                Err(error) => (Vec::new(), Some(Err(error))),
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

    /// The rows at the positions of [`Timeline::kept`]. They are mostly adjacent, so each is first
    /// sought among the `NEAR_ROWS` rows after the previous one.
    fn kept_rows(&self) -> impl Iterator<Item = Result<HistoryRow, Error>> {
        let (rows, end) = (self.reader.query().rows, Position::start_of(self.compacted));
        let (mut following, mut last) = (history(rows, Position::default()..end), None);
        self.kept().map(move |at| {
            let is_it =
                |row: &Result<HistoryRow, Error>| row.as_ref().map_or(true, |it| it.position >= at);
            let near =
                following.by_ref().take(if last < Some(at) { NEAR_ROWS } else { 0 }).find(is_it);
            let found = near.or_else(|| {
                following = history(rows, at..end);
                following.next()
            });
            last = Some(at);
            found.ok_or(Error::Compacted)?
        })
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

    /// Expands each stored change in `page` into the keys that it changed, with their revisions.
    fn changes(
        &self,
        page: Vec<Result<HistoryRow, Error>>,
        with_values: bool,
    ) -> Result<Vec<Changed>, Error> {
        let (query, page) = (self.reader.query(), Result::<Vec<_>, _>::from_iter(page)?);
        let changes = Result::<Vec<_>, _>::from_iter(page.iter().map(HistoryRow::change))?;
        let changes = page.iter().map(|row| row.position).zip(changes);
        let puts = changes.clone().filter_map(|(position, change)| match change {
            Change::Put { key, attributes } if with_values => {
                Some((key, Version { position, attributes }))
            }
            _ => None,
        });
        let mut values = values(query.rows, &Vec::from_iter(puts))?.into_iter();
        let changed = |(position, change): (Position, Change)| -> Changed {
            match change {
                Change::Put { key, attributes } => {
                    let value =
                        values.next().unwrap_or_else(|| vec![0; attributes.value_bytes].into());
                    let kv = key_value(Bytes::copy_from_slice(key), attributes, value);
                    Box::new(std::iter::once((attributes.mod_revision, kv)))
                }
                Change::Delete { key, end, .. } => {
                    let keys = query.index.deleted_from(Span::new(key, end), position, &[]);
                    Box::new(keys.map(move |key| {
                        let key = Bytes::from(key.into_vec());
                        (position.revision, KeyValue { key, ..KeyValue::default() })
                    }))
                }
            }
        };
        Ok(changes.map(changed).collect())
    }
}

type Changed = Box<dyn Iterator<Item = (i64, KeyValue)>>;
