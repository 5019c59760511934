//! Deletes key ranges, and later finds the keys that a deletion removed: only the range is stored.
//!
//! The index records a deletion's keys in chunks, called *parts*. Deleting must work even when
//! memory is short, so a *dense* part, where a large share of adjacent keys was deleted, keeps only
//! its first and last key. The keys between them are found again by their tombstones in the index.
//!
//! Watchers and `prev_kv` responses need the deleted keys. A deletion is known by its `Position`:
//! its revision, and its number within that revision. A `Span` with an empty end is a single key,
//! which needs no parts.

use std::sync::Arc;

use kv::packed::KeyList;

use crate::index::versions::Versions;
use crate::index::{CHUNK_KEYS, Index, Key, Part, SharedIndex};
use crate::key_range::Span;
use crate::rows::{Attributes, Position};

/// A part with fewer keys than this always lists them, even if it could be stored as a dense range.
const MIN_DENSE_KEYS: usize = if cfg!(test) { 3 } else { 32 };
/// A range is dense if at least one in this many of its keys was deleted.
const MAX_SPREAD: usize = 4;

impl Part {
    fn new(keys: &[Key], index: &Index) -> Part {
        // The part is dense if skipping `MAX_SPREAD` index keys per deleted key passes its last
        // key.
        let is_dense = keys.len() >= MIN_DENSE_KEYS && {
            let mut cursor = index.keys.cursor(&keys[0]);
            cursor.skip(MAX_SPREAD * keys.len());
            cursor.key().is_none_or(|key| key > &keys[keys.len() - 1][..])
        };
        let mut part = Part { keys: KeyList::default(), is_dense };
        // For a dense part, this step visits only the first and the last key.
        keys.iter()
            .step_by(if is_dense { keys.len() - 1 } else { 1 })
            .for_each(|key| part.keys.push(key));
        part
    }

    pub fn last(&self) -> Vec<u8> {
        self.keys.key(self.keys.len() - 1)
    }

    /// The part's keys from `from` on, except those whose tombstones have been reclaimed.
    fn keys(&self, index: &SharedIndex, position: Position, from: &[u8]) -> Vec<Key> {
        if !self.is_dense {
            let rest = self.keys.partition_point(|key| key < from)..self.keys.len();
            return rest.map(|at| Key::from_vec(self.keys.key(at))).collect();
        }
        let first = self.keys.key(0);
        let end = [&self.last()[..], b"\0"].concat();
        let tombstone = |versions: Versions| {
            versions.since(position).next().filter(|it| it.position == position)
        };
        let scan = index.scan(Span::new(from.max(&first), &end), position);
        scan.select(tombstone).map(|(key, _)| key).collect()
    }
}

/// Iterates over the keys that a deletion removed, in order. `next` may lock the index.
pub struct DeletedKeys {
    index: SharedIndex,
    position: Position,
    from: Key,
    parts: Arc<[Part]>,
    next_part: usize,
    keys: std::vec::IntoIter<Key>,
}

impl Iterator for DeletedKeys {
    type Item = Key;

    fn next(&mut self) -> Option<Key> {
        while self.keys.as_slice().is_empty() {
            let part = self.parts.get(self.next_part)?;
            self.keys = part.keys(&self.index, self.position, &self.from).into_iter();
            self.next_part += 1;
        }
        self.keys.next()
    }
}

impl SharedIndex {
    /// Adds a tombstone to each live key in `span`, or only to those attached to `lease` if given.
    /// Returns the number of keys deleted. `position` must be later than all existing versions.
    pub fn delete(&self, span: Span, lease: Option<i64>, position: Position) -> usize {
        let keys: &mut dyn Iterator<Item = Key> = match lease {
            Some(lease) => &mut (self.attached(lease).map(Key::from_vec))
                .filter(|key| span.contains(key) && self.get(key, position).is_some()),
            None => &mut self.scan(span, Position::LAST).select(|_| Some(())).map(|(key, ())| key),
        };
        let mut parts = Vec::new();
        let mut count = 0;
        while let chunk = Vec::from_iter(keys.take(CHUNK_KEYS))
            && !chunk.is_empty()
        {
            let mut index = self.write();
            for key in &chunk {
                // A version with default attributes is a tombstone.
                index.push(key, position, |_| Attributes::default());
            }
            count += chunk.len();
            parts.extend((!span.end.is_empty()).then(|| Part::new(&chunk, &index)));
        }
        if !parts.is_empty() {
            self.write().add_range_deletion(position, parts.into());
        }
        count
    }

    /// Lists the keys that the deletion of `span` at `position` removed, starting at key `from`.
    pub fn deleted_from(&self, span: Span, position: Position, from: &[u8]) -> DeletedKeys {
        let is_single = span.end.is_empty();
        let parts = (!is_single).then(|| self.read().range_deletions.get(&position).cloned());
        let parts = parts.flatten().unwrap_or_default();
        let single = (is_single && span.key >= from).then(|| Key::from(span.key));
        DeletedKeys {
            index: self.clone(),
            position,
            from: Key::from(from),
            next_part: parts.partition_point(|part| part.last()[..] < *from),
            parts,
            keys: Vec::from_iter(single).into_iter(),
        }
    }

    /// Like `deleted_from`, for the keys in `within`.
    pub fn deleted_at(
        &self,
        span: Span,
        position: Position,
        within: Span,
    ) -> impl Iterator<Item = Key> {
        self.deleted_from(span, position, within.key).take_while(move |key| within.contains(key))
    }
}
