//! Reads past events from the store, a page at a time, for etcd watchers that lag. A `Position` is
//! a revision and a change's number within it.
//!
//! There are two ways to find the changes of a range. The *rows* (the stored changes) are in
//! revision order, but include all other keys. The in-memory index can be limited to the range, but
//! each page must visit every key in it. Both searches advance in turn and the first to finish
//! wins, so a page costs about as much as the cheaper search.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::ops::Range;

use etcd_proto::{Error, Event};

use crate::index::versions::Versions;
use crate::index::{CHUNK_KEYS, Key, SharedIndex, work};
use crate::key_range::{KeyRange, Span};
use crate::read::events::EventBatch;
use crate::read::query::ITEM_BYTES;
use crate::read::reader::Reader;
use crate::rows::{Change, HistoryRow, Position, Version, history};

/// The row bytes scanned per turn: about as much work as one turn of the index search.
const TURN_BYTES: usize = 8 * CHUNK_KEYS;

/// A page of events.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct History {
    /// All matching events before `next_revision`, in order. A page may be empty.
    pub events: Vec<Event>,
    /// Where the next page starts. It exceeds the reader's revision on the last page.
    pub next_revision: i64,
}

/// The changes of one page, without their values.
#[derive(Debug, Default)]
pub struct Found {
    /// The changes, in the order of their events.
    changes: Vec<(Key, Version)>,
    /// The revisions for which `changes` is complete.
    pub revisions: Range<i64>,
    /// The size of the events, without their previous versions.
    bytes: usize,
    /// Whether the search needed several rounds, so that other watchers should reuse its result.
    pub was_costly: bool,
}

impl Found {
    pub fn size_bytes(&self) -> usize {
        self.changes.iter().map(|change| size_of_val(change) + change.0.len()).sum()
    }
}

impl Reader {
    /// Returns a page of the events in `range`, starting at revision `from`. A page holds whole
    /// revisions, and ends with the one that takes it past `max_bytes`.
    ///
    /// Events at the compacted revision are included, but have no `prev_kv`.
    pub fn history(
        &self,
        range: &KeyRange,
        from: i64,
        with_previous: bool,
        max_bytes: usize,
    ) -> Result<History, Error> {
        self.events(&self.find(range, from, max_bytes)?, from, |_| true, with_previous, max_bytes)
    }

    /// Finds the changes for one page of `history`, without reading their values.
    pub(crate) fn find(
        &self,
        range: &KeyRange,
        from: i64,
        max_bytes: usize,
    ) -> Result<Found, Error> {
        (from >= self.compacted()).ok_or(Error::Compacted)?;
        let (query, span) = (self.query(), range.span());
        let (start, end) = (Position::start_of(from), Position::after(self.revision()));
        let new_page = || Collector {
            found: Found { revisions: from..from.max(end.revision), ..Found::default() },
            max_bytes,
            budget_bytes: query.budget_bytes,
        };
        let (mut scan, mut heads) = (query.index.scan(span, start), Heads::new(end, max_bytes));
        let (mut rows, mut page) = (history(query.rows, start.min(end)..end), new_page());
        loop {
            // Scan the rows before the index, because most watchers are only a few changes behind.
            if page.add_rows(&mut rows, query.index, span)? {
                return Ok(page.found);
            }
            scan.visit_chunk(|key, versions| heads.add(key, versions, start));
            (heads.bytes <= query.budget_bytes).ok_or(Error::ResponseTooLarge)?;
            if scan.is_done() {
                let found = heads.merge(query.index, new_page())?;
                return Ok(Found { was_costly: page.found.was_costly, ..found });
            }
            page.found.was_costly = true;
        }
    }

    /// Builds a page of events from `found`, which must cover `from` and may be another reader's.
    /// It leaves out the changes for which `is_wanted` returns false.
    pub(crate) fn events(
        &self,
        found: &Found,
        from: i64,
        is_wanted: impl Fn(&Version) -> bool,
        with_previous: bool,
        max_bytes: usize,
    ) -> Result<History, Error> {
        (from >= self.compacted()).ok_or(Error::Compacted)?;
        let (mut query, mut events, mut last) = (self.query(), EventBatch::default(), from);
        // Each event is charged to the query's budget, so the page is full once that falls below
        // this.
        let full_below = query.budget_bytes.saturating_sub(max_bytes);
        let mut end = found.revisions.end.min(self.revision() + 1).max(from);
        let first = found.changes.partition_point(|(_, it)| it.position.revision < from);
        for (key, version) in found.changes[first..].iter().filter(|(_, it)| is_wanted(it)) {
            let revision = version.position.revision;
            if revision >= end || (revision > last && query.budget_bytes < full_below) {
                end = revision.min(end);
                break;
            }
            last = revision;
            let with_previous = with_previous && revision > self.compacted();
            events.add(&mut query, key, *version, with_previous)?;
        }
        Ok(History { events: events.read(query.rows)?, next_revision: end })
    }
}

/// Collects changes, which must arrive in revision order, until they fill a page.
struct Collector {
    found: Found,
    max_bytes: usize,
    /// The request's memory budget. A page may exceed `max_bytes` to finish a revision, but not
    /// this.
    budget_bytes: usize,
}

impl Collector {
    fn takes(&self, position: Position) -> bool {
        position.revision < self.found.revisions.end
    }

    fn add(&mut self, key: Key, version: Version) -> Result<(), Error> {
        let found = &mut self.found;
        found.bytes += ITEM_BYTES + key.len() + version.attributes.value_bytes;
        if found.bytes > self.max_bytes {
            found.revisions.end = version.position.revision + 1;
        }
        found.changes.push((key, version));
        (found.bytes <= self.budget_bytes).ok_or(Error::ResponseTooLarge)
    }

    /// Scans rows until it has passed `TURN_BYTES` of rows that do not match. Returns whether the
    /// page is complete.
    fn add_rows(
        &mut self,
        rows: &mut impl Iterator<Item = Result<HistoryRow, Error>>,
        index: &SharedIndex,
        watched: Span,
    ) -> Result<bool, Error> {
        let mut passed_bytes = 0;
        while passed_bytes < TURN_BYTES {
            let Some(stored) = rows.next().transpose()?.filter(|it| self.takes(it.position)) else {
                return Ok(true);
            };
            work::count(1);
            let (position, count) = (stored.position, self.found.changes.len());
            match stored.change()? {
                Change::Put { key, attributes } if watched.contains(key) => {
                    self.add(Key::from(key), Version { position, attributes })?;
                }
                Change::Put { .. } => {}
                Change::Delete { key, end, .. } => {
                    for key in index.deleted_at(Span::new(key, end), position, watched) {
                        self.add(key, Version { position, ..Version::default() })?;
                    }
                }
            }
            // Only rows without a match count toward `TURN_BYTES`, since only they are wasted work.
            if self.found.changes.len() == count {
                passed_bytes += stored.size_bytes();
            }
        }
        Ok(false)
    }
}

/// The state of the index search: each key's first change that may belong to the page.
struct Heads {
    changes: Vec<(Position, Key)>,
    /// Changes from this position on do not belong to the page.
    end: Position,
    /// A page is full with this many changes.
    page_count: usize,
    /// Once this many changes are collected, those that cannot be on the page are dropped.
    trim_count: usize,
    bytes: usize,
}

impl Heads {
    fn new(end: Position, max_bytes: usize) -> Self {
        let page_count = max_bytes / ITEM_BYTES + 1;
        Heads { changes: Vec::new(), end, page_count, trim_count: 2 * page_count, bytes: 0 }
    }

    /// Records a key's first change from `start` on. When trimming, the earliest `page_count`
    /// changes already fill a page, so `end` drops to just after their last revision.
    fn add(&mut self, key: &[u8], versions: Versions, start: Position) {
        let next = versions.since(start).next();
        let Some(next) = next.filter(|version| version.position < self.end) else { return };
        self.changes.push((next.position, Key::from(key)));
        self.bytes += size_of::<(Position, Key)>() + key.len();
        if self.changes.len() >= self.trim_count {
            let (_, (last, _), _) =
                self.changes.select_nth_unstable_by_key(self.page_count - 1, |(at, _)| *at);
            self.end = Position::after(last.revision);
            for (_, key) in self.changes.extract_if(.., |(position, _)| *position >= self.end) {
                self.bytes -= size_of::<(Position, Key)>() + key.len();
            }
            self.trim_count = 2 * self.changes.len();
        }
    }

    /// Fills `page` by merging the version lists of the collected keys into revision order.
    fn merge(self, index: &SharedIndex, mut page: Collector) -> Result<Found, Error> {
        let revisions = &mut page.found.revisions;
        revisions.end = self.end.revision.max(revisions.start);
        let mut heads = BinaryHeap::from_iter(self.changes.into_iter().map(Reverse));
        while let Some(Reverse((position, key))) = heads.pop().filter(|it| page.takes(it.0.0)) {
            work::count(1);
            let index = index.read();
            let mut rest = index.versions(&key).ok_or(Error::Compacted)?.since(position);
            let version = rest.next().ok_or(Error::Compacted)?;
            heads.extend(rest.next().map(|next| Reverse((next.position, key.clone()))));
            page.add(key, version)?;
        }
        Ok(page.found)
    }
}
