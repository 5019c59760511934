//! The in-memory index of the etcd v3 keyspace: the versions of all keys, and the leases. One
//! writer and many readers share it; none holds the lock for more than a chunk of keys, or while it
//! reads a *row* (an entry of the store, which holds a value).
//!
//! Each version has a `Position`: its revision, and its number within that revision. A deletion
//! adds a *tombstone* version, and a key is *live* if its latest version is not one. `work::count`
//! only lets unit tests measure the cost of an operation.
//!
//! Deleted keys stay until compaction, but a scan can skip them. So a deletion, or a read of
//! the current revision, does not pay for the keys that were deleted before it.

pub(crate) mod counts;
pub(crate) mod deletions;
pub(crate) mod leases;
pub(crate) mod times;
pub(crate) mod versions;
pub(crate) mod work;

use std::collections::BTreeMap;
use std::sync::{Arc, RwLock, RwLockReadGuard, RwLockWriteGuard};

use kv::packed::{KeyList, PrefixMap, block_bytes, tree_entry_bytes};
use smallvec::SmallVec;

use crate::index::counts::{Counts, Transition};
use crate::index::leases::Leases;
use crate::index::times::Times;
use crate::index::versions::{LATEST_BYTES, Latest, OlderVersions, Versions};
use crate::key_range::Span;
use crate::rows::{Attributes, Lease, Position, Version};

/// How many keys are handled under one lock. Unit tests cross chunk boundaries with few keys.
pub const CHUNK_KEYS: usize = if cfg!(test) { 3 } else { 512 };

/// A copy of a key. A short one needs no allocation.
pub type Key = SmallVec<u8, 24>;

/// A chunk of the keys that one range deletion removed: `CHUNK_KEYS`, or fewer in the last chunk.
pub struct Part {
    /// The keys in order. If `is_dense`, only the first and the last key are stored.
    pub keys: KeyList,
    pub is_dense: bool,
}

/// The memory used by the parts of one deletion and their entry in the index.
fn deletion_bytes(parts: &[Part]) -> usize {
    let key_bytes: usize = parts.iter().map(|part| part.keys.memory_bytes()).sum();
    let shared_bytes = block_bytes(2 * size_of::<usize>() + size_of_val(parts));
    tree_entry_bytes::<Position, Arc<[Part]>>() + shared_bytes + key_bytes
}

/// A key's approximate size in bytes, used to split the index's memory into live data and history.
fn weight(key: &[u8]) -> u64 {
    key.len() as u64 + 24
}

#[derive(Default)]
pub struct Index {
    /// All keys, each with its encoded latest version ([`Latest`]).
    pub keys: PrefixMap,
    /// All other versions of the keys.
    pub older: OlderVersions,
    /// The number of live keys in each key range, now and at recent positions in history.
    pub counts: Counts,
    /// The position of the latest tombstone.
    last_deletion: Position,
    /// The keys that each range deletion removed, in order. The stored row has only the range.
    pub range_deletions: BTreeMap<Position, Arc<[Part]>>,
    /// The memory used by `range_deletions`, as the sum of [`deletion_bytes`].
    pub range_deletion_bytes: usize,
    /// The approximate size in bytes (see [`weight`]) of all keys, and of the live keys.
    pub key_weight: u64,
    pub live_key_weight: u64,
    pub leases: Leases,
    /// The wall-clock times of revisions.
    pub times: Times,
    pub version_count: u64,
    /// The approximate stored size of all versions, as the sum of [`Version::size_bytes`].
    pub size_bytes: u64,
    /// The part of `size_bytes` that belongs to the latest versions of live keys.
    pub live_bytes: u64,
    /// Reads before this revision may miss versions, because compaction has begun to remove them.
    pub floor: i64,
}

impl Index {
    /// The bytes that deleting every live key would add in tombstones.
    pub(crate) fn tombstone_bytes(&self) -> u64 {
        let keys = self.keys.live_count() as u64;
        let name_bytes = self.live_key_weight - keys * weight(&[]);
        name_bytes + keys * Version::default().size_bytes(&[])
    }

    /// Whether there is a tombstone, or a version that a later one has replaced.
    pub(crate) fn has_history(&self) -> bool {
        self.version_count > self.keys.live_count() as u64
    }

    /// Adds a version of `key`, whose attributes `next` computes from the previous ones.
    pub fn push(
        &mut self,
        key: &[u8],
        position: Position,
        next: impl FnOnce(Attributes) -> Attributes,
    ) -> Version {
        let mut old = Version::default();
        let mut latest = Latest::default();
        let mut buffer = [0; LATEST_BYTES];
        let mut is_known = false;
        self.keys.update(key, |stored| {
            let previous = stored.map(Latest::decode);
            is_known = previous.is_some();
            old = previous.unwrap_or_default().version;
            latest = self
                .older
                .supersede(previous, Version { position, attributes: next(old.attributes) });
            // The flag marks the entry as a tombstone, which `live_cursor` skips.
            (latest.encode(&mut buffer), !latest.version.is_live())
        });
        let new = latest.version;
        self.version_count += 1;
        self.size_bytes += new.size_bytes(key);
        if !is_known {
            self.key_weight += weight(key);
        }
        if old.is_live() {
            self.live_bytes -= old.size_bytes(key);
            self.live_key_weight -= weight(key);
        }
        if new.is_live() {
            self.live_bytes += new.size_bytes(key);
            self.live_key_weight += weight(key);
        } else {
            self.last_deletion = position;
        }
        if old.is_live() != new.is_live() {
            let nth_live = &|from: &[u8], number| {
                let mut cursor = self.keys.live_cursor(from);
                cursor.skip(number);
                Key::from(cursor.key().expect("the counts are those of the live keys"))
            };
            self.counts.record(&Transition { key, position, is_creation: new.is_live(), nth_live });
        }
        self.leases.reattach(key, old.attributes.lease, new.attributes.lease);
        new
    }

    /// The versions of a key, if it is known.
    pub(crate) fn versions(&self, key: &[u8]) -> Option<Versions<'_>> {
        self.keys.get(key).map(|stored| self.older.of(stored))
    }

    /// Removes `oldest`, a key's oldest version. It must not be the current value of a live key.
    pub(crate) fn remove_oldest(&mut self, key: &[u8], latest: Latest, oldest: Version) {
        work::count(1);
        self.version_count -= 1;
        self.size_bytes -= oldest.size_bytes(key);
        if oldest.position == latest.version.position {
            self.keys.remove(key);
            self.key_weight -= weight(key);
        } else {
            self.older.remove(latest, oldest.position);
        }
    }

    pub(crate) fn add_range_deletion(&mut self, position: Position, parts: Arc<[Part]>) {
        self.range_deletion_bytes += deletion_bytes(&parts);
        self.range_deletions.insert(position, parts);
    }

    pub(crate) fn remove_range_deletion(&mut self, position: Position) -> Option<Arc<[Part]>> {
        let parts = self.range_deletions.remove(&position)?;
        self.range_deletion_bytes -= deletion_bytes(&parts);
        Some(parts)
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

    /// The version of `key` just before a position; `None` if the key did not exist then.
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
        Scan { index: self, span, since, next: Some(Key::from(span.key)) }
    }
}

/// An iteration over the keys of a range, which locks the index for one chunk of keys at a time.
pub struct Scan<'a> {
    index: &'a SharedIndex,
    span: Span<'a>,
    since: Position,
    next: Option<Key>,
}

impl Scan<'_> {
    /// Visits the next keys under the lock. Returns their number, or `None` after the last chunk.
    pub(crate) fn visit_chunk(&mut self, mut visit: impl FnMut(&[u8], Versions)) -> Option<usize> {
        self.visit_while(|key, versions| {
            visit(key, versions);
            true
        })
    }

    /// Like `visit_chunk`, but the chunk also ends with a key for which `visit` returns false.
    pub(crate) fn visit_while(
        &mut self,
        mut visit: impl FnMut(&[u8], Versions) -> bool,
    ) -> Option<usize> {
        let (from, index) = (self.next.take()?, self.index.read());
        // Deleted keys matter only if some key was deleted at or after `since`.
        let has_deleted = index.last_deletion >= self.since;
        let mut count = 0;
        // An empty end means a single key.
        if self.span.end.is_empty() {
            if let Some(versions) = index.versions(&from)
                && (has_deleted || versions.latest.version.is_live())
            {
                visit(&from, versions);
                count = 1;
            }
        } else {
            let mut cursor =
                if has_deleted { index.keys.cursor(&from) } else { index.keys.live_cursor(&from) };
            let mut goes_on = true;
            while let Some(key) = cursor.key().filter(|key| self.span.reaches(key)) {
                if !goes_on || count == CHUNK_KEYS {
                    self.next = Some(Key::from(key));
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
    pub(crate) fn rest(&self) -> Option<Span<'_>> {
        self.next.as_ref().map(|key| Span::new(key, self.span.end))
    }

    pub(crate) fn is_done(&self) -> bool {
        self.next.is_none()
    }

    /// Yields each value that `pick` returns, with its key.
    pub(crate) fn select<T>(
        mut self,
        pick: impl Fn(Versions) -> Option<T>,
    ) -> impl Iterator<Item = (Key, T)> {
        let next_chunk = move || {
            let mut chunk = Vec::new();
            self.visit_chunk(|key, versions| {
                chunk.extend(pick(versions).map(|picked| (Key::from(key), picked)));
            })?;
            Some(chunk)
        };
        std::iter::from_fn(next_chunk).flatten()
    }
}
