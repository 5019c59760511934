//! `RecordLocations` maps the keys of one *space* (one ordered map of the store) to the positions
//! (*places*) of their records on disk. It is the in-memory index of that space.
//!
//! A key is [packed](super::packed_key) if it has a suitable shape and no other packed key has the
//! same first bytes (its *head*). All other keys are stored unpacked (*whole*) in a B-tree. No key
//! is in both collections, and none moves between them while it exists.
//!
//! Packing saves memory: a packed key is a `Record`, a row of integers that includes its place. The
//! user's key within it (the *name*) is stored once in an `Interner`, which callers pass as
//! `names`.

use std::borrow::Cow;
use std::collections::{BTreeMap, btree_map};
use std::ops::{Bound, RangeBounds};

use kv::packed::{Interner, Table, tree_entry_bytes};

use super::location::RecordLocation;
use super::packed_key::{
    FIELDS, HEAD_FIELDS, Head, PackedKey, Record, SEGMENT, head_of, key_length, key_of, name_id,
    place_of, with_place,
};
use crate::engine::index::key::IndexKey;

/// How many keys `RecordLocations::finder` steps over before it falls back to a tree search.
const NEAR_KEYS: usize = 4;
/// How many keys a full node of a `BTreeMap` has.
const NODE_KEYS: usize = 11;

pub type Bounds<'a> = (Bound<&'a [u8]>, Bound<&'a [u8]>);
pub type Entry<'a> = (Cow<'a, [u8]>, RecordLocation);

/// The index of one space (one map of the store). Dropping it does not release the interned names
/// that its packed keys refer to: the owner must release `name_ids`.
#[derive(Default)]
pub struct RecordLocations {
    whole: BTreeMap<IndexKey, RecordLocation>,
    /// The memory of the unpacked keys: the sum of [`whole_bytes`] over them.
    whole_bytes: usize,
    /// How many unpacked keys are in full B-tree nodes, where they take half the usual memory. A
    /// bulk load fills all nodes; later insertions split them, and removals leave gaps in them.
    dense_keys: usize,
    packed: Table<HEAD_FIELDS, FIELDS>,
}

/// The memory for an unpacked key of this length.
fn whole_bytes(length: usize) -> usize {
    tree_entry_bytes::<IndexKey, RecordLocation>() + IndexKey::heap_bytes(length)
}

/// Where the search for the keys of a segment continues.
pub enum SearchPosition {
    Packed(Head),
    Whole(IndexKey),
}

impl SearchPosition {
    pub const START: SearchPosition = SearchPosition::Packed([0; HEAD_FIELDS]);
}

impl RecordLocations {
    pub fn len(&self) -> usize {
        self.whole.len() + self.packed.len()
    }

    /// The allocated memory, excluding the interned names.
    pub fn memory_bytes(&self) -> usize {
        let saved_bytes = self.dense_keys * tree_entry_bytes::<IndexKey, RecordLocation>() / 2;
        self.whole_bytes - saved_bytes + self.packed.memory_bytes()
    }

    /// The average heap allocation for the bytes of an unpacked key.
    pub fn mean_name_bytes(&self) -> usize {
        (self.whole_bytes / self.whole.len().max(1)).saturating_sub(whole_bytes(0))
    }

    /// The number of packed keys, and the memory that they take.
    pub fn packed_memory(&self) -> (usize, usize) {
        (self.packed.len(), self.packed.memory_bytes())
    }

    pub fn get(&self, key: &[u8], names: &Interner) -> Option<RecordLocation> {
        let record = PackedKey::new(key)
            .and_then(|key| self.packed.get(key.head).filter(|it| key.matches(it, names)));
        record.map(|it| place_of(&it)).or_else(|| self.whole.get(&IndexKey::from(key)).copied())
    }

    /// Returns a lookup function, which skips the search if a key closely follows the previous one.
    pub fn finder(&self, names: &Interner) -> impl FnMut(&[u8]) -> Option<RecordLocation> {
        let mut packed = self.packed.finder();
        let mut following = btree_map::Range::<IndexKey, RecordLocation>::default();
        move |key| {
            if let Some(key) = PackedKey::new(key)
                && let Some(record) = packed.get(key.head)
                && key.matches(&record, names)
            {
                return Some(place_of(&record));
            }
            let is_it = |(other, _): &(&IndexKey, &RecordLocation)| other[..] == *key;
            let near = following.by_ref().take(NEAR_KEYS).find(is_it);
            let found = near.or_else(|| {
                following = self.whole.range(IndexKey::from(key)..);
                following.next().filter(is_it)
            });
            found.map(|(_, place)| *place)
        }
    }

    /// Sets a key's position to what `change` derives from the old one. Returns the old position.
    pub fn update(
        &mut self,
        key: &[u8],
        names: &mut Interner,
        change: impl Fn(Option<RecordLocation>) -> RecordLocation,
    ) -> Option<RecordLocation> {
        if let Some(packed) = PackedKey::new(key).filter(|_| !self.whole.contains_key(key)) {
            // The table holds one key per head. If another key has this head, the table is left
            // unchanged, and this key is stored unpacked below.
            let mut is_head_taken = false;
            let old = self.packed.update(packed.head, |old| {
                let Some(old) = old else { return Some(packed.to_record(change(None), names)) };
                is_head_taken = !packed.matches(old, names);
                (!is_head_taken).then(|| with_place(*old, change(Some(place_of(old)))))
            });
            if !is_head_taken {
                return old.as_ref().map(place_of);
            }
        }
        match self.whole.entry(key.into()) {
            btree_map::Entry::Occupied(mut it) => Some(it.insert(change(Some(*it.get())))),
            btree_map::Entry::Vacant(it) => {
                it.insert(change(None));
                self.count_insertion(key.len());
                None
            }
        }
    }

    fn count_insertion(&mut self, length: usize) {
        self.whole_bytes += whole_bytes(length);
        // Assume that the insertion splits a full node, whose keys are then no longer dense.
        self.dense_keys = self.dense_keys.saturating_sub(NODE_KEYS);
    }

    fn count_removals(&mut self, keys: usize, bytes: usize) {
        self.whole_bytes -= bytes;
        // A gap in a full node frees no memory. Each dense key is discounted by half an entry, so
        // dropping two discounts per key cancels the entry that was just subtracted.
        self.dense_keys = self.dense_keys.saturating_sub(2 * keys);
        assert_eq!(self.whole.is_empty(), self.whole_bytes == 0, "each key is counted once");
        assert!(self.dense_keys <= self.whole.len(), "only present keys count as dense");
    }

    /// Adds keys that are in order and cannot be packed. `count` is an upper bound on their number.
    /// Many keys are merged in bulk, which rebuilds the whole tree; a few are inserted one by one.
    pub fn extend_whole(
        &mut self,
        entries: impl Iterator<Item = (IndexKey, RecordLocation)>,
        count: usize,
    ) {
        if count > self.whole.len() / 8 {
            let mut entries = BTreeMap::from_iter(entries);
            if entries.is_empty() {
                return;
            }
            self.whole.append(&mut entries);
            self.dense_keys = self.whole.len();
            self.whole_bytes = self.whole.keys().map(|key| whole_bytes(key.len())).sum();
            return;
        }
        for (key, place) in entries {
            let length = key.len();
            if self.whole.insert(key, place).is_none() {
                self.count_insertion(length);
            }
        }
    }

    pub fn remove(&mut self, key: &[u8], names: &mut Interner) -> Option<RecordLocation> {
        let record = PackedKey::new(key)
            .and_then(|key| self.packed.remove_if(key.head, |it| key.matches(it, names)));
        let Some(record) = record else {
            let place = self.whole.remove(key)?;
            self.count_removals(1, whole_bytes(key.len()));
            return Some(place);
        };
        name_id(&record).into_iter().for_each(|id| names.release(id));
        Some(place_of(&record))
    }

    /// Removes and returns all keys that are less than `key`.
    pub fn remove_before(&mut self, key: &[u8], names: &Interner) -> RecordLocations {
        let head = head_of(key);
        let mut packed = self.packed.remove_before(head);
        if let Some(record) = self.packed.remove_if(head, |it| key_of(it, names)[..] < *key) {
            packed.insert(record);
        }
        let rest = self.whole.split_off(key);
        let whole = std::mem::replace(&mut self.whole, rest);
        let removed_bytes = whole.keys().map(|key| whole_bytes(key.len())).sum();
        self.count_removals(whole.len(), removed_bytes);
        RecordLocations { whole, whole_bytes: removed_bytes, dense_keys: 0, packed }
    }

    /// The keys in a range, in order.
    pub fn range<'a>(
        &'a self,
        bounds: Bounds<'a>,
        names: &'a Interner,
    ) -> impl Iterator<Item = Entry<'a>> {
        let packed = self.packed_range(bounds, names).map(|record| unpack(&record, names));
        merge(self.whole.range::<[u8], _>(bounds).map(borrow), packed)
    }

    /// The places of the keys in a range, in order, if all of those keys are packed. This is faster
    /// than `range`, which must assemble each key.
    pub fn packed_places<'a>(
        &'a self,
        bounds: Bounds<'a>,
        names: &'a Interner,
    ) -> Option<impl Iterator<Item = RecordLocation>> {
        let is_packed = self.whole.range::<[u8], _>(bounds).next().is_none();
        is_packed.then(|| self.packed_range(bounds, names).map(|record| place_of(&record)))
    }

    fn packed_range<'a>(
        &'a self,
        (start, end): Bounds<'a>,
        names: &'a Interner,
    ) -> impl Iterator<Item = Record> {
        let head = |bound: Bound<&[u8]>, unbounded| match bound {
            Bound::Included(key) | Bound::Excluded(key) => head_of(key),
            Bound::Unbounded => [unbounded; HEAD_FIELDS],
        };
        let (first, last) = (head(start, 0), head(end, u64::MAX));
        // Only a key with the head of a bound must be assembled for a comparison with that bound.
        let contains = move |bounds: Bounds<'_>, record: &Record| {
            RangeBounds::<[u8]>::contains(&bounds, &key_of(record, names)[..])
        };
        let has_head = |record: &Record, head: &Head| record.first_chunk() == Some(head);
        (self.packed.ascending(first))
            .skip_while(move |it| has_head(it, &first) && !contains((start, Bound::Unbounded), it))
            .take_while(move |it| {
                it.first_chunk() < Some(&last)
                    || has_head(it, &last) && contains((Bound::Unbounded, end), it)
            })
    }

    /// The highest key that meets a condition.
    pub fn last(
        &self,
        names: &Interner,
        condition: impl Fn(&Entry<'_>) -> bool,
    ) -> Option<Entry<'_>> {
        let records = self.packed.descending([u64::MAX; HEAD_FIELDS]);
        let packed = records.map(|record| unpack(&record, names)).find(&condition);
        highest(packed, self.whole.iter().map(borrow).rfind(&condition))
    }

    /// The length and the place of each key, in any order.
    pub fn sizes(&self) -> impl Iterator<Item = (usize, RecordLocation)> {
        let packed = self.packed.iter().map(|record| (key_length(&record), place_of(&record)));
        packed.chain(self.whole.iter().map(|(key, place)| (key.len(), *place)))
    }

    /// The IDs of the interned names that the packed keys refer to, once per reference.
    pub fn name_ids(&self) -> impl Iterator<Item = u32> {
        self.packed.iter().filter_map(|record| name_id(&record))
    }

    /// Examines up to `budget` keys, and visits those whose record is in the data file `segment`.
    /// Returns where to resume, or `None` at the end. The packed keys come first.
    pub fn search(
        &self,
        segment: u32,
        from: SearchPosition,
        budget: usize,
        names: &Interner,
        mut visit: impl FnMut(&[u8], RecordLocation),
    ) -> Option<SearchPosition> {
        let first = match from {
            SearchPosition::Whole(key) => key,
            SearchPosition::Packed(head) => {
                let visit = |record: &Record| visit(&key_of(record, names), place_of(record));
                // Examine fewer packed keys per call: each must be assembled, which takes longer.
                let budget = budget.div_ceil(4);
                match self.packed.select(head, SEGMENT, segment.into(), budget, visit) {
                    Some(next) => return Some(SearchPosition::Packed(next)),
                    None => IndexKey::from(&[][..]),
                }
            }
        };
        let mut rest = self.whole.range(first..);
        let found = rest.by_ref().take(budget).filter(|(_, place)| place.segment == segment);
        found.for_each(|(key, place)| visit(key, *place));
        rest.next().map(|(key, _)| SearchPosition::Whole(key.clone()))
    }
}

fn unpack<'a>(record: &Record, names: &Interner) -> Entry<'a> {
    (key_of(record, names).into(), place_of(record))
}

fn borrow<'a>((key, place): (&'a IndexKey, &RecordLocation)) -> Entry<'a> {
    (Cow::Borrowed(key), *place)
}

pub fn highest<'a>(one: Option<Entry<'a>>, other: Option<Entry<'a>>) -> Option<Entry<'a>> {
    one.into_iter().chain(other).max_by(|one, other| one.0.cmp(&other.0))
}

/// Merges two ordered ranges. A key that both have is taken from `overriding`.
pub fn merge<'a>(
    base: impl Iterator<Item = Entry<'a>>,
    overriding: impl Iterator<Item = Entry<'a>>,
) -> impl Iterator<Item = Entry<'a>> {
    let mut base = base.peekable();
    let mut overriding = overriding.peekable();
    std::iter::from_fn(move || {
        let Some((bound, _)) = overriding.peek() else { return base.next() };
        let earlier = base.next_if(|(key, _)| key <= bound).filter(|(key, _)| key != bound);
        earlier.or_else(|| overriding.next())
    })
}
