//! The versions of all keys and the leases, in memory. One writer and many readers share them;
//! none holds the lock for more than a chunk of keys, or while it reads a row.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Included, Unbounded};
use std::sync::{Arc, RwLock, RwLockReadGuard, RwLockWriteGuard};

use smallvec::SmallVec;

use crate::command::Lease;
use crate::key_range::Span;
use crate::rows::{Attributes, Position, Version};

/// How many keys are handled under one lock. Unit tests cross chunk boundaries with few keys.
pub const CHUNK_KEYS: usize = if cfg!(test) { 3 } else { 512 };

/// Short keys lie in the tree's nodes, which saves a cache miss per comparison.
pub type Key = SmallVec<[u8; 24]>;
/// Oldest first.
pub type Versions = SmallVec<[Version; 1]>;

#[derive(Default)]
pub struct Index {
    pub keys: BTreeMap<Key, Versions>,
    pub leases: BTreeMap<i64, Lease>,
    /// The live keys that have a lease, by lease.
    attached: BTreeSet<(i64, Key)>,
    pub live_count: u64,
    pub version_count: u64,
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
        let versions = self.keys.entry(Key::from_slice(key)).or_default();
        let old = versions.last().copied().unwrap_or_default();
        let new = Version { position, attributes: next(old.attributes) };
        versions.push(new);
        self.version_count += 1;
        self.live_count = self.live_count + u64::from(new.is_live()) - u64::from(old.is_live());
        if old.attributes.lease != new.attributes.lease {
            self.attached.remove(&(old.attributes.lease, Key::from_slice(key)));
            if new.attributes.lease != 0 {
                self.attached.insert((new.attributes.lease, Key::from_slice(key)));
            }
        }
        new
    }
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
        live_before(self.read().keys.get(key)?, before)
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
        keys
    }

    pub fn scan<'a>(&'a self, span: Span<'a>) -> Scan<'a> {
        Scan { index: self, span, next: Some(Key::from_slice(span.key)) }
    }

    /// Adds a tombstone to each live key of a span; with a lease, only to the keys attached to
    /// it. The iterator does the work, and yields the keys.
    pub fn delete<'a>(
        &'a self,
        span: Span<'a>,
        lease: Option<i64>,
        position: Position,
    ) -> impl Iterator<Item = Key> {
        let mut scan = self.scan(span);
        let next_chunk = move || {
            let mut keys = Vec::new();
            scan.visit_chunk(|key, versions| {
                let live = live_before(versions, position);
                if live.is_some_and(|it| lease.is_none_or(|lease| it.attributes.lease == lease)) {
                    keys.push(key.clone());
                }
            })?;
            let mut index = self.write();
            for key in &keys {
                index.push(key, position, |_| Attributes::default());
            }
            Some(keys)
        };
        std::iter::from_fn(next_chunk).flatten()
    }
}

/// A pass over the keys of a span.
pub struct Scan<'a> {
    index: &'a SharedIndex,
    span: Span<'a>,
    next: Option<Key>,
}

impl Scan<'_> {
    /// Visits the next keys under the lock. Returns their number, or `None` after the last chunk.
    pub fn visit_chunk(&mut self, mut visit: impl FnMut(&Key, &[Version])) -> Option<usize> {
        let (from, index) = (self.next.take()?, self.index.read());
        let rest = index.keys.range::<[u8], _>((Included(&from[..]), Unbounded));
        let mut rest = rest.take_while(|(key, _)| self.span.contains(key)).fuse();
        let mut count = 0;
        for (key, versions) in rest.by_ref().take(CHUNK_KEYS) {
            visit(key, versions);
            count += 1;
        }
        self.next = rest.next().map(|(key, _)| key.clone());
        Some(count)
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
