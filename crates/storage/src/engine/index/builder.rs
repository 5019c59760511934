//! Builds the in-memory index, which maps each key to the position (*place*) of its newest record.
//! Recovery calls `push` for every stored change in order, and then `finish`. A *space* is one of
//! the store's ordered maps.

use std::collections::BTreeMap;

use super::packed_key::PackedKey;
use super::{Garbage, Index, RecordLocation, RecordLocations};
use crate::engine::format::record::Change;
use crate::engine::index::key::IndexKey;

/// Builds the index at startup, which is most of a large store's startup time. Changes are sorted
/// and merged in bulk, which is three times as fast as inserting each. Keys that begin with a
/// number (see `packed_key.rs`) are inserted directly, since they mostly arrive in order.
#[derive(Default)]
pub struct Builder {
    /// The index so far. Its totals of live bytes are computed only in `finish`.
    index: Index,
    /// The changes that are not in the index yet, by space and in log order; `None` removes.
    pending: BTreeMap<u32, Vec<(IndexKey, Option<RecordLocation>)>>,
}

impl Builder {
    /// A space's changes are merged in batches of this size, or a seventh of its keys if larger.
    const MIN_PENDING: usize = 1 << 15;
    const KEYS_PER_PENDING: usize = 7;
    /// A longer key goes straight into the index. Each pending change has its own copy of the key,
    /// and copies of long keys could exhaust the memory of a node that is near its limit.
    const MAX_PENDING_KEY_BYTES: usize = 256;

    /// Takes the next change of the log.
    pub fn push(&mut self, change: &Change<'_>, place: RecordLocation) {
        let (space, key, place) = match *change {
            Change::Put { space, key, .. } => (space, key, Some(place)),
            Change::Remove { space, key } => (space, key, None),
            Change::RemoveBefore { space, .. } | Change::Drop { space } => {
                self.merge(space);
                let mut garbage = Garbage::default();
                self.index.apply(change, place, &mut garbage);
                // Packed keys share interned parts (*names*), which the removed keys must release.
                let names = garbage.places.iter().flat_map(|places| places.name_ids());
                names.for_each(|id| self.index.names.release(id));
                return;
            }
        };
        let places = self.index.spaces.entry(space).or_default();
        if key.len() > Self::MAX_PENDING_KEY_BYTES || PackedKey::accepts(key) {
            match place {
                Some(place) => places.update(key, &mut self.index.names, |_| place),
                None => places.remove(key, &mut self.index.names),
            };
            return;
        }
        let pending = self.pending.entry(space).or_default();
        pending.push((key.into(), place));
        if pending.len() >= Self::MIN_PENDING.max(places.len() / Self::KEYS_PER_PENDING) {
            self.merge(space);
        }
    }

    /// Merges all pending changes. It is called after each segment, which bounds their memory.
    pub fn merge_all(&mut self) {
        while let Some(space) = self.pending.keys().next() {
            self.merge(*space);
        }
    }

    fn merge(&mut self, space: u32) {
        let Some(mut changes) = self.pending.remove(&space) else { return };
        // Keep only the newest change of each key: the sort is stable, and `dedup_by` keeps the
        // first.
        changes.reverse();
        changes.sort_by(|one, other| one.0.cmp(&other.0));
        changes.dedup_by(|one, other| one.0 == other.0);
        let places = self.index.spaces.entry(space).or_default();
        for (key, _) in changes.iter().filter(|(_, place)| place.is_none()) {
            places.remove(key, &mut self.index.names);
        }
        let count = changes.len();
        let puts = changes.into_iter().filter_map(|(key, place)| Some((key, place?)));
        places.extend_whole(puts, count);
    }

    /// The index after all changes.
    pub fn finish(mut self) -> Index {
        self.merge_all();
        for (key_bytes, place) in self.index.spaces.values().flat_map(RecordLocations::sizes) {
            self.index.key_bytes += key_bytes as u64;
            *self.index.live_bytes.entry(place.segment).or_default() += u64::from(place.bytes);
        }
        self.index
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overwrites_of_a_long_key_keep_no_copies_of_it() {
        for (length, expected_copies) in [(100, 50), (1500, 0)] {
            let (mut builder, key) = (Builder::default(), vec![b'k'; length]);
            for offset in 0..50 {
                builder.push(
                    &Change::Put { space: 1, key: &key, value: b"" },
                    RecordLocation::new(0, offset, 9),
                );
            }
            assert_eq!(builder.pending.values().flatten().count(), expected_copies);
            assert!(builder.finish().all().eq([(1, key.into(), RecordLocation::new(0, 49, 9))]));
        }
    }
}
