//! The versions of all keys and the leases, in memory. One writer and many readers share them;
//! none holds the lock for more than a chunk of keys, or while it reads a row.
//!
//! Deleted keys stay until compaction, but apart from the live ones. So a deletion, or a read of
//! the current revision, does not pay for the keys that were deleted before it.

use std::collections::BTreeMap;
use std::sync::{Arc, RwLock, RwLockReadGuard, RwLockWriteGuard};

use packed::{KeyList, PrefixMap};
use smallvec::SmallVec;

use crate::command::Lease;
use crate::counts::{Counts, Transition};
use crate::key_range::Span;
use crate::leases::Leases;
use crate::rows::{Attributes, Position, Version};
use crate::times::Times;
use crate::versions::{LATEST_BYTES, Latest, OlderVersions, Versions};
use crate::work;

/// How many keys are handled under one lock. Unit tests cross chunk boundaries with few keys.
pub const CHUNK_KEYS: usize = if cfg!(test) { 3 } else { 512 };

/// A copy of a key. A short one needs no allocation.
pub type Key = SmallVec<[u8; 24]>;

#[derive(Default)]
pub struct Index {
    /// The keys whose latest version is live, each with its [`Latest`].
    pub live: PrefixMap,
    /// The keys whose latest version is a tombstone.
    pub deleted: PrefixMap,
    pub older: OlderVersions,
    /// How many keys are and were live, by range.
    pub counts: Counts,
    /// The position of the latest tombstone.
    last_deletion: Position,
    /// The keys that each deletion of a range removed, in order. Its row does not list them.
    pub range_deletions: BTreeMap<Position, Arc<KeyList>>,
    pub leases: Leases,
    pub times: Times,
    pub version_count: u64,
    /// The sum of [`Version::size_bytes`].
    pub size_bytes: u64,
    /// Reads before this revision may miss versions.
    pub floor: i64,
}

impl Index {
    /// Appends the version that `next` derives from the latest attributes, and returns it.
    pub fn push(
        &mut self,
        key: &[u8],
        position: Position,
        next: impl FnOnce(Attributes) -> Attributes,
    ) -> Version {
        let mut old = Version::default();
        let mut latest = Latest::default();
        let mut buffer = [0; LATEST_BYTES];
        self.live.update(key, |stored| {
            let previous =
                stored.map(Latest::decode).or_else(|| self.deleted.remove(key, Latest::decode));
            old = previous.unwrap_or_default().version;
            latest = self
                .older
                .supersede(previous, Version { position, attributes: next(old.attributes) });
            latest.encode(&mut buffer)
        });
        let new = latest.version;
        self.version_count += 1;
        self.size_bytes += new.size_bytes(key);
        if !new.is_live() {
            self.live.remove(key, |stored| self.deleted.insert(key, stored));
            self.last_deletion = position;
        }
        if old.is_live() != new.is_live() {
            let nth_live = &|from: &[u8], number| {
                let mut cursor = self.live.cursor(from);
                cursor.skip(number);
                Key::from_slice(cursor.key().expect("the counts are those of the live keys"))
            };
            self.counts.record(&Transition { key, position, is_creation: new.is_live(), nth_live });
        }
        self.leases.reattach(key, old.attributes.lease, new.attributes.lease);
        new
    }

    /// The versions of a key, if it is known.
    pub fn versions(&self, key: &[u8]) -> Option<Versions<'_>> {
        self.live.get(key).or_else(|| self.deleted.get(key)).map(|stored| self.older.of(stored))
    }

    /// Forgets the oldest version of a key. That must not be the latest one of a live key.
    pub fn remove_oldest(&mut self, key: &[u8], latest: Latest, oldest: Version) {
        work::count(1);
        self.version_count -= 1;
        self.size_bytes -= oldest.size_bytes(key);
        match oldest.position == latest.version.position {
            true => self.deleted.remove(key, |_| ()).expect("the key is deleted"),
            false => self.older.remove(latest, oldest.position),
        }
    }
}

#[derive(Clone, Default)]
pub struct SharedIndex(Arc<RwLock<Index>>);

impl SharedIndex {
    pub fn read(&self) -> RwLockReadGuard<'_, Index> {
        self.0.read().expect("nothing panics while it holds the lock")
    }

    pub fn write(&self) -> RwLockWriteGuard<'_, Index> {
        self.0.write().expect("nothing panics while it holds the lock")
    }

    pub fn get(&self, key: &[u8], before: Position) -> Option<Version> {
        self.read().versions(key)?.live_before(before)
    }

    pub fn lease(&self, id: i64) -> Option<Lease> {
        self.read().leases.get(id)
    }

    /// The keys of a lease, in order.
    pub fn attached(&self, id: i64) -> impl Iterator<Item = Vec<u8>> {
        let mut next = Some(Vec::new());
        let next_chunk = move || {
            let from = next.take()?;
            let index = self.read();
            let mut rest = index.leases.keys(id, &from);
            let chunk = Vec::from_iter(rest.by_ref().take(CHUNK_KEYS));
            next = rest.next();
            work::count(chunk.len());
            Some(chunk)
        };
        std::iter::from_fn(next_chunk).flatten()
    }

    /// The versions of a key from a position on, oldest first.
    pub fn versions_since(&self, key: Key, from: Position) -> impl Iterator<Item = Version> {
        let mut next = Some(from);
        let next_chunk = move || {
            let from = next.take()?;
            let index = self.read();
            let mut rest = index.versions(&key)?.since(from);
            let chunk = Vec::from_iter(rest.by_ref().take(CHUNK_KEYS));
            next = rest.next().map(|version| version.position);
            Some(chunk)
        };
        std::iter::from_fn(next_chunk).flatten()
    }

    /// A pass over the keys of a span. It may omit keys that were deleted before `since`.
    pub fn scan<'a>(&'a self, span: Span<'a>, since: Position) -> Scan<'a> {
        Scan { index: self, span, since, next: Some(Key::from_slice(span.key)) }
    }

    /// Adds a tombstone to each live key of a span; with a lease, only to the keys attached to
    /// it. Returns those keys in order. `position` must be later than all versions.
    pub fn delete(&self, span: Span, lease: Option<i64>, position: Position) -> Arc<KeyList> {
        let mut keys = KeyList::default();
        if let Some(lease) = lease {
            let is_due = |key: &Vec<u8>| span.contains(key) && self.get(key, position).is_some();
            self.attached(lease).filter(is_due).for_each(|key| keys.push(&key));
        } else {
            let mut scan = self.scan(span, Position::LAST);
            while scan.visit_chunk(|key, _| keys.push(key)).is_some() {}
        }
        for first in (0..keys.len()).step_by(CHUNK_KEYS) {
            let mut index = self.write();
            for at in (first..keys.len()).take(CHUNK_KEYS) {
                index.push(&keys.key(at), position, |_| Attributes::default());
            }
        }
        let keys = Arc::new(keys);
        if !span.end.is_empty() && !keys.is_empty() {
            self.write().range_deletions.insert(position, keys.clone());
        }
        keys
    }

    /// The keys that the stored deletion of `span` at a position removed, in order.
    pub fn all_deleted_at(&self, span: Span, position: Position) -> Arc<KeyList> {
        match span.end {
            [] => Arc::new(KeyList::of(span.key)),
            _ => self.read().range_deletions.get(&position).cloned().unwrap_or_default(),
        }
    }

    /// The keys in `within` that the stored deletion of `span` at a position removed, in order.
    pub fn deleted_at(
        &self,
        span: Span,
        position: Position,
        within: Span,
    ) -> impl Iterator<Item = Key> {
        let keys = self.all_deleted_at(span, position);
        let first = keys.partition_point(|key| key < within.key);
        let end = keys.partition_point(|key| key < within.key || within.contains(key));
        (first..end).map(move |at| Key::from_vec(keys.key(at)))
    }
}

/// A pass over the keys of a span.
pub struct Scan<'a> {
    index: &'a SharedIndex,
    span: Span<'a>,
    since: Position,
    next: Option<Key>,
}

impl Scan<'_> {
    /// Visits the next keys under the lock. Returns their number, or `None` after the last chunk.
    pub fn visit_chunk(&mut self, mut visit: impl FnMut(&[u8], Versions)) -> Option<usize> {
        self.visit_while(|key, versions| {
            visit(key, versions);
            true
        })
    }

    /// The same, but the chunk also ends with a key for which `visit` returns false.
    pub fn visit_while(&mut self, mut visit: impl FnMut(&[u8], Versions) -> bool) -> Option<usize> {
        let (from, index) = (self.next.take()?, self.index.read());
        let deleted = Some(&index.deleted).filter(|_| index.last_deletion >= self.since);
        let mut count = 0;
        if self.span.end.is_empty() {
            if let Some(stored) = index.live.get(&from).or_else(|| deleted?.get(&from)) {
                visit(&from, index.older.of(stored));
                count = 1;
            }
        } else {
            let mut live = index.live.cursor(&from);
            let mut deleted = deleted.map(|it| it.cursor(&from)).unwrap_or_default();
            let mut goes_on = true;
            loop {
                let is_deleted =
                    deleted.key().is_some_and(|key| live.key().is_none_or(|it| key < it));
                let cursor = if is_deleted { &mut deleted } else { &mut live };
                let Some(key) = cursor.key().filter(|key| self.span.reaches(key)) else { break };
                if !goes_on || count == CHUNK_KEYS {
                    self.next = Some(Key::from_slice(key));
                    break;
                }
                goes_on = visit(key, index.older.of(cursor.value()));
                cursor.skip(1);
                count += 1;
            }
        }
        work::count(count);
        Some(count)
    }

    /// The keys that have not been visited.
    pub fn rest(&self) -> Option<Span<'_>> {
        self.next.as_ref().map(|key| Span::new(key, self.span.end))
    }

    /// Whether the last chunk has been visited.
    pub fn is_done(&self) -> bool {
        self.next.is_none()
    }

    /// What `pick` selects, with the keys.
    pub fn select<T>(
        mut self,
        pick: impl Fn(Versions) -> Option<T>,
    ) -> impl Iterator<Item = (Key, T)> {
        let next_chunk = move || {
            let mut chunk = Vec::new();
            self.visit_chunk(|key, versions| {
                chunk.extend(pick(versions).map(|picked| (Key::from_slice(key), picked)));
            })?;
            Some(chunk)
        };
        std::iter::from_fn(next_chunk).flatten()
    }
}
