//! Finds one page of a key range's changes, newest revision first, for the dashboard's view of the
//! history. Start at `Search::run`, which chooses one of three walks.
//!
//! A small range is read from the in-memory index (`walk_index`). A large one is read from the
//! stored changes (*rows*), which can only be listed forward, so `walk_rows` steps back one
//! *window* of revisions at a time. Deletions of ranges have a list of their own
//! (`walk_range_deletions`).
//!
//! A `Position` is a revision and the number (`sub`) of a row within it. In each walk, a revision's
//! changes come in event order. Every step is charged as *work*, and moves the cursor `at`, so a
//! call can stop after any one change.

use std::collections::BinaryHeap;

use bytes::Bytes;
use etcd_proto::Error;

use super::{RecentCursor, RecentQuery, RevisionSummary};
use crate::index::{CHUNK_KEYS, Key, Part, SharedIndex, work};
use crate::key_range::Span;
use crate::read::query::key_value;
use crate::read::reader::Reader;
use crate::rows::{Change, HistoryRow, Position, Rows, Version, corrupt};

/// A call stops once it has done this many units of work. Scanning a short row or key costs one.
const MAX_WORK: usize = if cfg!(test) { 60 } else { 1 << 18 };
/// A range is small if scanning its keys, including deleted ones, takes at most this much work.
const SMALL_RANGE_WORK: usize = if cfg!(test) { 12 } else { 1 << 13 };
/// The most rows that are listed for one window.
const WINDOW_ROWS: usize = if cfg!(test) { 4 } else { 1024 };
/// Reading this many bytes is a unit of work, so a call reads about 32 MiB at most.
const READ_BYTES: usize = 128;
/// Returning this many bytes is a unit of work, so a call returns about 1 MiB at most.
const RETURNED_BYTES: usize = 4;

impl Reader {
    /// Returns a page of changes, possibly empty, and the next page's cursor unless it is the last.
    pub fn recent(
        &self,
        query: &RecentQuery,
        from: RecentCursor,
    ) -> Result<(Vec<RevisionSummary>, Option<RecentCursor>), Error> {
        let (store, newest) = (self.query(), self.revision());
        let mut search = Search {
            index: store.index,
            rows: store.rows,
            query,
            first: query.first.max(self.compacted().max(1) + 1),
            at: if from.revision > newest { RecentCursor::at(newest) } else { from },
            found: Vec::new(),
            page_keys: 0,
            work: 0,
            has_stepped: false,
        };
        match search.run() {
            Ok(()) => Ok((search.found, None)),
            Err(Stop::Full) => Ok((search.found, Some(search.at))),
            Err(Stop::Failed(error)) => Err(error),
        }
    }
}

/// Why a search ends before its oldest revision.
#[derive(derive_more::From)]
enum Stop {
    Full,
    #[from]
    Failed(Error),
}

/// A max-heap of keys, ordered by the revision of each key's newest unread change.
type Heads = BinaryHeap<(i64, Key)>;

struct Search<'a> {
    index: &'a SharedIndex,
    rows: &'a dyn Rows,
    query: &'a RecentQuery,
    /// The oldest revision to report.
    first: i64,
    at: RecentCursor,
    found: Vec<RevisionSummary>,
    /// The keys listed on this page. Each revision counts as at least one.
    page_keys: usize,
    work: usize,
    /// Whether this call has processed a row or a key. To ensure progress, it never stops earlier.
    has_stepped: bool,
}

fn cost(read_bytes: usize) -> usize {
    1 + read_bytes / READ_BYTES
}

impl Search<'_> {
    /// Returns `Ok` once it has passed the oldest revision. `walk_index` can only begin a revision
    /// at its start, so a partly read revision continues in `walk_rows` even for a small range.
    fn run(&mut self) -> Result<(), Stop> {
        if self.at.revision < self.first {
            Ok(())
        } else if self.query.only_range_deletions {
            self.walk_range_deletions()
        } else if !self.at.is_within_revision()
            && let Some(heads) = self.heads()
        {
            self.walk_index(heads)
        } else {
            self.walk_rows()
        }
    }

    /// Moves the cursor to `position`, or stops there with `Stop::Full`. A page that has its
    /// `page_keys` stops only between revisions, but spent work stops it anywhere.
    fn enter(&mut self, position: Position) -> Result<(), Stop> {
        if position.revision != self.at.revision && self.page_keys >= self.query.page_keys {
            self.at = RecentCursor::at(position.revision);
            return Err(Stop::Full);
        }
        self.at.advance(position);
        if self.is_spent() { Err(Stop::Full) } else { Ok(()) }
    }

    fn is_spent(&self) -> bool {
        self.has_stepped && self.work >= MAX_WORK
    }

    /// Charges the work for a key of the current row, or stops before it if the limit is reached.
    fn step(&mut self, key: &[u8]) -> Result<(), Stop> {
        if self.is_spent() {
            self.at.key = key.to_vec();
            return Err(Stop::Full);
        }
        work::count(1);
        self.work += cost(key.len());
        self.has_stepped = true;
        Ok(())
    }

    fn summary(&mut self) -> &mut RevisionSummary {
        let revision = self.at.revision;
        if self.found.last().is_none_or(|it| it.revision != revision) {
            self.found.push(RevisionSummary { revision, ..RevisionSummary::default() });
            self.page_keys += 1;
        }
        self.found.last_mut().expect("it was just added")
    }

    fn lists_more(&self) -> bool {
        self.at.listed < self.query.listed_keys as u64
    }

    /// Counts a change in its revision's summary, and lists it if the revision has room for more
    /// keys. A version that is not live, such as the default, is a deletion.
    fn add(&mut self, key: &[u8], version: Version) -> Result<(), Error> {
        let mut attributes = version.attributes;
        if version.is_live() {
            self.summary().puts += 1;
        } else {
            self.summary().deletes += 1;
            attributes.mod_revision = self.at.revision;
        }
        if self.lists_more() {
            let value = version.value(key, self.rows)?;
            let start = Bytes::copy_from_slice(&value[..value.len().min(self.query.value_bytes)]);
            self.work += cost(value.len()) + (key.len() + start.len()) / RETURNED_BYTES;
            // `summary` has already counted the revision's first key.
            self.page_keys += usize::from(self.at.listed > 0);
            self.at.listed += 1;
            self.summary().kvs.push(key_value(Bytes::copy_from_slice(key), attributes, start));
        }
        Ok(())
    }

    /// The newest unread change of each key in the range, or `None` if the range is not small.
    fn heads(&mut self) -> Option<Heads> {
        let (start, end) = (Position::start_of(self.first), Position::after(self.at.revision));
        let (mut scan, mut heads) = (self.index.scan(self.query.range.span(), start), Heads::new());
        while !scan.is_done() && self.work <= SMALL_RANGE_WORK {
            scan.visit_while(|key, versions| {
                let newest = versions.before(end).filter(|it| it.position >= start);
                heads.extend(newest.map(|it| (it.position.revision, Key::from(key))));
                self.work += cost(key.len());
                self.work <= SMALL_RANGE_WORK
            });
        }
        scan.is_done().then_some(heads)
    }

    fn walk_index(&mut self, mut heads: Heads) -> Result<(), Stop> {
        while let Some(&(revision, _)) = heads.peek().filter(|it| it.0 >= self.first) {
            let (start, mut changes) = (Position::start_of(revision), Vec::new());
            self.enter(start)?;
            while heads.peek().is_some_and(|it| it.0 == revision)
                && let Some((_, key)) = heads.pop()
            {
                let index = self.index.read();
                let versions = index.versions(&key).ok_or(Error::Compacted)?;
                let own = versions.since(start).take_while(|it| it.position.revision == revision);
                changes.extend(own.map(|version| (version, key.clone())));
                heads.extend(versions.before(start).map(|it| (it.position.revision, key)));
                // Each key costs three searches of the index.
                self.work += 3;
            }
            changes.sort_unstable_by(|a, b| (a.0.position, &a.1).cmp(&(b.0.position, &b.1)));
            for (version, key) in changes {
                self.at.advance(version.position);
                self.step(&key)?;
                self.add(&key, version)?;
            }
        }
        Ok(())
    }

    /// Walks back through the history, one window of revisions at a time. If a listing reaches
    /// `WINDOW_ROWS`, it may lack the window's newest rows, so the walk retries with one revision.
    /// Otherwise the walk skips empty revisions, and sizes the next window to be half full.
    fn walk_rows(&mut self) -> Result<(), Stop> {
        // How many revisions the next window spans. It is 1 while a revision is only partly read.
        let mut width = 1;
        loop {
            let low = (self.at.revision - width + 1).max(self.first);
            let window = self.list(Position { revision: low, sub: self.at.sub }, WINDOW_ROWS)?;
            let cut = window.get(WINDOW_ROWS - 1).map(|it| it.0);
            if cut.is_some() && low < self.at.revision {
                width = 1;
                continue;
            }
            let count = window.len() as i64;
            self.add_window(window)?;
            // A window that is cut here has only one revision, so continue after its last row.
            if let Some(last) = cut {
                width = 1;
                self.enter(Position { sub: last.sub + 1, ..last })?;
                continue;
            }
            let next = if count == 0 { self.before_gap(low)? } else { low - 1 };
            if next < self.first {
                return Ok(());
            }
            self.has_stepped = true;
            self.enter(Position::start_of(next))?;
            // Assume the last window's rows per revision, but let the width at most double.
            let half = WINDOW_ROWS as i64 / 2;
            width = (width * half / count.max(1)).clamp(1, half.min(2 * width));
        }
    }

    /// Lists up to `limit` row keys, from `from` to the end of the cursor's revision.
    fn list(&mut self, from: Position, limit: usize) -> Result<Vec<(Position, Vec<u8>)>, Error> {
        let end = Position::after(self.at.revision);
        let rows = self.rows.keys(&from.prefix(), &end.prefix(), limit);
        work::count(rows.len().max(1));
        self.work += rows.iter().map(|row| cost(row.len())).sum::<usize>().max(1);
        let locate = |row: Vec<u8>| Ok((Position::of(&row).ok_or_else(|| corrupt(&row))?, row));
        rows.into_iter().map(locate).collect()
    }

    /// Bisects for the last revision before `empty` that has a row; `first - 1` if there is none.
    /// Throughout, no revision from `empty` up to the cursor has an unread row.
    fn before_gap(&mut self, mut empty: i64) -> Result<i64, Error> {
        let mut low = self.first - 1;
        while low + 1 < empty {
            let middle = low.midpoint(empty);
            match self.list(Position::start_of(middle), 1)?.first() {
                Some((position, _)) if position.revision < empty => low = position.revision,
                _ => empty = middle,
            }
        }
        Ok(low)
    }

    fn add_window(&mut self, mut window: Vec<(Position, Vec<u8>)>) -> Result<(), Stop> {
        let revisions = window.chunk_by_mut(|one, other| one.0.revision == other.0.revision);
        for (position, row) in revisions.rev().flatten() {
            let (position, listed_bytes) = (*position, row.len());
            self.enter(position)?;
            let stored = HistoryRow::load(self.rows, std::mem::take(row))?;
            self.work += (stored.size_bytes() - listed_bytes) / READ_BYTES;
            match stored.change()? {
                Change::Put { key, attributes } if self.query.range.contains(key) => {
                    self.add(key, Version { position, attributes })?;
                }
                Change::Delete { key, end: [], .. } if self.query.range.contains(key) => {
                    self.add(key, Version::default())?;
                }
                Change::Delete { end: [_, ..], .. } => self.add_range_deletion()?,
                _ => {}
            }
            self.has_stepped = true;
        }
        Ok(())
    }

    fn walk_range_deletions(&mut self) -> Result<(), Stop> {
        let mut from = self.at.position();
        loop {
            let next = {
                let all = &self.index.read().range_deletions;
                let earlier = Position::start_of(self.first)..Position::start_of(from.revision);
                // Take the next deletion in this revision, or else the first one in the closest
                // earlier revision that has any.
                let next = all.range(from..Position::after(from.revision)).next().or_else(|| {
                    let (last, _) = all.range(earlier).next_back()?;
                    all.range(Position::start_of(last.revision)..).next()
                });
                next.map(|(position, _)| *position)
            };
            let Some(position) = next else { return Ok(()) };
            self.enter(position)?;
            self.add_range_deletion()?;
            self.has_stepped = true;
            from = Position { sub: position.sub + 1, ..position };
        }
    }

    /// Adds the range deletion at the cursor. The in-memory index holds the deleted keys in chunks,
    /// called parts. Once the page lists no more keys, a full part within the queried range is
    /// counted without visiting its keys.
    fn add_range_deletion(&mut self) -> Result<(), Stop> {
        let parts = self.index.read().range_deletions.get(&self.at.position()).cloned();
        let (parts, span) = (parts.unwrap_or_default(), self.query.range.span());
        let from = span.key.max(&self.at.key[..]).to_vec();
        let passed = parts.partition_point(|part| {
            let last = part.last();
            self.work += cost(last.len());
            last < from
        });
        for (number, part) in parts.iter().enumerate().skip(passed) {
            let first = part.keys.key(0);
            let start = first.as_slice().max(&from[..]);
            if !span.contains(start) {
                break;
            }
            // Every part but the last has a whole chunk of keys.
            let is_whole = number + 1 < parts.len() && first >= from && span.contains(&part.last());
            if is_whole && !self.lists_more() {
                self.step(start)?;
                self.summary().deletes += CHUNK_KEYS as u64;
            } else if part.is_dense {
                self.add_dense_part(part, start)?;
            } else {
                let rest = part.keys.partition_point(|key| key < start)..part.keys.len();
                for key in rest.map(|at| part.keys.key(at)).take_while(|key| span.contains(key)) {
                    self.step(&key)?;
                    self.add(&key, Version::default())?;
                }
            }
        }
        Ok(())
    }

    /// Adds a chunk of deleted keys that is stored only as a range. Other keys may lie between its
    /// tombstones, so each scanned key counts toward `MAX_WORK`.
    fn add_dense_part(&mut self, part: &Part, from: &[u8]) -> Result<(), Stop> {
        let (position, span) = (self.at.position(), self.query.range.span());
        let end = [&part.last()[..], b"\0"].concat();
        let mut scan = self.index.scan(Span::new(from, &end), position);
        let (mut outcome, mut is_inside) = (Ok(()), true);
        while is_inside && outcome.is_ok() && !scan.is_done() {
            scan.visit_while(|key, versions| {
                is_inside = span.contains(key);
                if is_inside {
                    let tombstone =
                        versions.since(position).next().filter(|it| it.position == position);
                    // `add` reads no row for a tombstone, so it may run under the index lock.
                    outcome = self
                        .step(key)
                        .and_then(|()| Ok(tombstone.map_or(Ok(()), |it| self.add(key, it))?));
                }
                is_inside && outcome.is_ok()
            });
        }
        outcome
    }
}
