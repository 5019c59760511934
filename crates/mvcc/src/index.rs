//! The versions of all keys and the leases, in memory. One writer and many readers share them;
//! none holds the lock for more than a chunk of keys, or while it reads a row.
//!
//! Deleted keys stay until compaction, but apart from the live ones. So a deletion, or a read of
//! the current revision, does not pay for the keys that were deleted before it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Included, Unbounded};
use std::sync::{Arc, RwLock, RwLockReadGuard, RwLockWriteGuard};

use smallvec::SmallVec;

use crate::command::Lease;
use crate::counts::{Counts, Transition};
use crate::key_range::Span;
use crate::rows::{Attributes, Position, Version};
use crate::times::Times;
use crate::work;

/// How many keys are handled under one lock. Unit tests cross chunk boundaries with few keys.
pub const CHUNK_KEYS: usize = if cfg!(test) { 3 } else { 512 };

/// Short keys lie in the tree's nodes, which saves a cache miss per comparison.
pub type Key = SmallVec<[u8; 24]>;
/// Oldest first.
pub type Versions = SmallVec<[Version; 1]>;

#[derive(Default)]
pub struct Index {
    /// The keys whose latest version is live.
    pub live: BTreeMap<Key, Versions>,
    /// The keys whose latest version is a tombstone.
    pub deleted: BTreeMap<Key, Versions>,
    /// How many keys are and were live, by range.
    pub counts: Counts,
    /// The position of the latest tombstone.
    last_deletion: Position,
    /// The keys that each deletion of a range removed, in order. Its row does not list them.
    pub range_deletions: BTreeMap<Position, Arc<[Key]>>,
    pub leases: BTreeMap<i64, Lease>,
    pub times: Times,
    /// The live keys that have a lease, by lease.
    attached: BTreeSet<(i64, Key)>,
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
        let revived = |key: &Key| self.deleted.remove(key).unwrap_or_default();
        let versions = self.live.entry(Key::from_slice(key)).or_insert_with_key(revived);
        let old = versions.last().copied().unwrap_or_default();
        let new = Version { position, attributes: next(old.attributes) };
        versions.push(new);
        self.version_count += 1;
        self.size_bytes += new.size_bytes(key);
        if !new.is_live() {
            self.deleted.extend(self.live.remove_entry(key));
            self.last_deletion = position;
        }
        if old.is_live() != new.is_live() {
            let nth_live = &|from: &[u8], number| {
                let found = self.live.range::<[u8], _>((Included(from), Unbounded)).nth(number);
                found.expect("the counts are those of the live keys").0.clone()
            };
            self.counts.record(&Transition { key, position, is_creation: new.is_live(), nth_live });
        }
        if old.attributes.lease != new.attributes.lease {
            self.attached.remove(&(old.attributes.lease, Key::from_slice(key)));
            if new.attributes.lease != 0 {
                self.attached.insert((new.attributes.lease, Key::from_slice(key)));
            }
        }
        new
    }

    /// The versions of a key; none if it is unknown.
    pub fn versions(&self, key: &[u8]) -> &[Version] {
        self.live.get(key).or_else(|| self.deleted.get(key)).map_or(&[], Versions::as_slice)
    }
}

/// The entries of two ranges that have no key in common, in key order.
fn merge<'a, Value>(
    one: impl Iterator<Item = (&'a Key, Value)>,
    other: impl Iterator<Item = (&'a Key, Value)>,
) -> impl Iterator<Item = (&'a Key, Value)> {
    let (mut one, mut other) = (one.peekable(), other.peekable());
    std::iter::from_fn(move || match other.peek() {
        None => one.next(),
        Some((bound, _)) => one.next_if(|(key, _)| key < bound).or_else(|| other.next()),
    })
}

/// The version that is live just before a position.
pub fn live_before(versions: &[Version], position: Position) -> Option<Version> {
    let count = versions.partition_point(|version| version.position < position);
    versions[..count].last().copied().filter(Version::is_live)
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
        live_before(self.read().versions(key), before)
    }

    pub fn lease(&self, id: i64) -> Option<Lease> {
        self.read().leases.get(&id).copied()
    }

    /// The keys of a lease, in order.
    pub fn attached(&self, id: i64) -> Vec<Key> {
        let (mut keys, mut from) = (Vec::new(), Some((id, Key::new())));
        while let Some(first) = from {
            let index = self.read();
            let mut rest = index.attached.range(first..).take_while(|(lease, _)| *lease == id);
            keys.extend(rest.by_ref().take(CHUNK_KEYS).map(|(_, key)| key.clone()));
            from = rest.next().cloned();
        }
        work::count(keys.len());
        keys
    }

    /// A pass over the keys of a span. It may omit keys that were deleted before `since`.
    pub fn scan<'a>(&'a self, span: Span<'a>, since: Position) -> Scan<'a> {
        Scan { index: self, span, since, next: Some(Key::from_slice(span.key)) }
    }

    /// Adds a tombstone to each live key of a span; with a lease, only to the keys attached to
    /// it. Returns those keys in order. `position` must be later than all versions.
    pub fn delete(&self, span: Span, lease: Option<i64>, position: Position) -> Arc<[Key]> {
        let mut keys = Vec::new();
        if let Some(lease) = lease {
            keys = self.attached(lease);
            keys.retain(|key| span.contains(key) && self.get(key, position).is_some());
        } else {
            let mut scan = self.scan(span, Position::LAST);
            while scan.visit_chunk(|key, _| keys.push(key.clone())).is_some() {}
        }
        for chunk in keys.chunks(CHUNK_KEYS) {
            let mut index = self.write();
            for key in chunk {
                index.push(key, position, |_| Attributes::default());
            }
        }
        let keys = Arc::<[Key]>::from(keys);
        if !span.end.is_empty() && !keys.is_empty() {
            self.write().range_deletions.insert(position, keys.clone());
        }
        keys
    }

    /// The keys that the stored deletion of `span` at a position removed, in order.
    pub fn all_deleted_at(&self, span: Span, position: Position) -> Arc<[Key]> {
        match span.end {
            [] => Arc::from([Key::from_slice(span.key)]),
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
        let first = keys.partition_point(|key| &key[..] < within.key);
        let count = keys[first..].partition_point(|key| within.contains(key));
        (first..first + count).map(move |at| keys[at].clone())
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
    pub fn visit_chunk(&mut self, mut visit: impl FnMut(&Key, &[Version])) -> Option<usize> {
        self.visit_while(|key, versions| {
            visit(key, versions);
            true
        })
    }

    /// The same, but the chunk also ends with a key for which `visit` returns false.
    pub fn visit_while(
        &mut self,
        mut visit: impl FnMut(&Key, &[Version]) -> bool,
    ) -> Option<usize> {
        let (from, index) = (self.next.take()?, self.index.read());
        let deleted = Some(&index.deleted).filter(|_| index.last_deletion >= self.since);
        let mut count = 0;
        if self.span.end.is_empty() {
            if let Some(versions) = index.live.get(&from).or_else(|| deleted?.get(&from)) {
                visit(&from, versions);
                count = 1;
            }
        } else {
            let bounds = (Included(&from[..]), Unbounded);
            let deleted = deleted.map(|it| it.range::<[u8], _>(bounds)).unwrap_or_default();
            let rest = merge(index.live.range::<[u8], _>(bounds), deleted);
            let mut goes_on = true;
            for (key, versions) in rest.take_while(|(key, _)| self.span.reaches(key)) {
                if !goes_on || count == CHUNK_KEYS {
                    self.next = Some(Key::from_slice(key));
                    break;
                }
                goes_on = visit(key, versions);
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

    /// The versions that `pick` selects, with their keys.
    pub fn select<Picked: IntoIterator<Item = Version>>(
        mut self,
        mut pick: impl FnMut(&[Version]) -> Picked,
    ) -> impl Iterator<Item = (Key, Version)> {
        let next_chunk = move || {
            let mut chunk = Vec::new();
            self.visit_chunk(|key, versions| {
                chunk.extend(pick(versions).into_iter().map(|version| (key.clone(), version)));
            })?;
            Some(chunk)
        };
        std::iter::from_fn(next_chunk).flatten()
    }
}
