//! An ordered map from byte strings to short values, for in-memory indexes with millions of keys.
//! It is a B-tree of *leaves*, each of which packs neighboring keys and stores their prefix once.
//!
//! An entry is *live* or a *tombstone* (marked as deleted). Marking one takes no extra memory, and
//! a cursor can pass over any number of tombstones in logarithmic time.

use std::collections::{BTreeMap, BTreeSet, btree_map};
use std::ops::Bound::{self, Excluded, Included, Unbounded};

use smallvec::SmallVec;

use crate::packed::arrays::{block_bytes, tree_entry_bytes};
use crate::packed::prefix_leaf::{Leaf, common_length};

/// A leaf above either limit is split. One below a quarter of both is merged into the previous.
const MAX_ENTRIES: usize = if cfg!(test) { 8 } else { 64 };
const MAX_BYTES: usize = if cfg!(test) { 100 } else { 16 << 10 };

/// A key that is at or below all keys of a leaf. Short ones are inline, which saves cache misses.
type LowerBound = SmallVec<u8, 24>;

/// An ordered map with prefix-compressed keys. A value has at most 127 bytes.
#[derive(Default)]
pub struct PrefixMap {
    /// The leaves, by a lower bound of their keys. The first has the empty bound, and is the only
    /// leaf that may have no entries.
    leaves: BTreeMap<LowerBound, Leaf>,
    /// The bounds of the leaves that have a live entry.
    live_leaves: BTreeSet<LowerBound>,
    live_count: usize,
    /// The sum of [`entry_bytes`].
    memory_bytes: usize,
}

/// The memory that a leaf takes, including its entries in both trees.
fn entry_bytes(bound: &LowerBound, leaf: &Leaf) -> usize {
    let bound_bytes =
        if bound.len() > LowerBound::inline_size() { block_bytes(bound.len()) } else { 0 };
    let tree_bytes = tree_entry_bytes::<LowerBound, Leaf>() + tree_entry_bytes::<LowerBound, ()>();
    tree_bytes + 2 * bound_bytes + leaf.memory_bytes()
}

fn up_to(key: &[u8]) -> (Bound<&[u8]>, Bound<&[u8]>) {
    (Unbounded, Included(key))
}

fn is_oversized(leaf: &Leaf) -> bool {
    leaf.len() > MAX_ENTRIES || (leaf.len() > 1 && leaf.size_bytes() > MAX_BYTES)
}

/// Updates `live_leaves` after a leaf has changed. `had_live` says whether it is listed there.
fn note_liveness(
    live_leaves: &mut BTreeSet<LowerBound>,
    bound: &LowerBound,
    leaf: &Leaf,
    had_live: bool,
) {
    match (had_live, leaf.has_live()) {
        (false, true) => assert!(live_leaves.insert(bound.clone()), "the leaf was listed as live"),
        (true, false) => assert!(live_leaves.remove(bound), "the leaf was not listed as live"),
        (false, false) | (true, true) => {}
    }
}

impl PrefixMap {
    /// The number of live keys.
    pub fn live_count(&self) -> usize {
        self.live_count
    }

    /// The allocated memory, in bytes.
    pub fn memory_bytes(&self) -> usize {
        self.memory_bytes
    }

    /// The value of a key.
    pub fn get(&self, key: &[u8]) -> Option<&[u8]> {
        let (_, leaf) = self.leaves.range::<[u8], _>(up_to(key)).next_back()?;
        Some(leaf.entry(leaf.search(key).ok()?).1)
    }

    /// Sets the value of a live key.
    pub fn insert(&mut self, key: &[u8], value: &[u8]) {
        self.update(key, |_| (value, false));
    }

    /// Inserts or overwrites a key. `change` gets the current value, if any, and returns the new
    /// value and whether the entry is a tombstone.
    pub fn update<V: AsRef<[u8]>>(
        &mut self,
        key: &[u8],
        change: impl FnOnce(Option<&[u8]>) -> (V, bool),
    ) {
        if self.leaves.is_empty() {
            self.store(LowerBound::new(), Leaf::default());
        }
        let found = self.leaves.range_mut::<[u8], _>(up_to(key)).next_back();
        let (bound, leaf) = found.expect("the first bound is empty");
        let found = leaf.search(key);
        let was_live = found.is_ok_and(|at| !leaf.is_tombstone(at));
        let had_live = was_live || leaf.has_live();
        let (value, is_tombstone) = change(found.ok().map(|at| leaf.entry(at).1));
        self.memory_bytes -= leaf.memory_bytes();
        match found {
            Ok(at) => leaf.replace(at, key, value.as_ref(), is_tombstone),
            Err(at) => leaf.insert(at, key, value.as_ref(), is_tombstone),
        }
        self.memory_bytes += leaf.memory_bytes();
        self.live_count = self.live_count + usize::from(!is_tombstone) - usize::from(was_live);
        if is_tombstone || !had_live {
            note_liveness(&mut self.live_leaves, bound, leaf, had_live);
        }
        if is_oversized(leaf) {
            let bound = bound.clone();
            let leaf = std::mem::take(leaf);
            self.memory_bytes -= entry_bytes(&bound, &leaf);
            self.store(bound, leaf);
        }
    }

    /// Puts a leaf at a bound, and splits it if it is too large. The caller must already have
    /// subtracted any replaced leaf from `memory_bytes`.
    fn store(&mut self, bound: LowerBound, leaf: Leaf) {
        if !is_oversized(&leaf) {
            let had_live = self.live_leaves.contains(&bound);
            note_liveness(&mut self.live_leaves, &bound, &leaf, had_live);
            self.memory_bytes += entry_bytes(&bound, &leaf);
            self.leaves.insert(bound, leaf);
            return;
        }
        let middle = leaf.len() / 2;
        let lower = leaf.key(middle - 1);
        let upper = leaf.key(middle);
        assert!(bound[..] <= lower[..] && lower < upper, "the keys ascend from the leaf's bound");
        // The shortest prefix of `upper` that is greater than `lower`.
        let separator = &upper[..=common_length(&lower, &upper)];
        self.store(bound, leaf.part(0..middle));
        self.store(LowerBound::from(separator), leaf.part(middle..leaf.len()));
    }

    /// Removes an entry, if it is there.
    pub fn remove(&mut self, key: &[u8]) {
        let mut earlier = self.leaves.range_mut::<[u8], _>(up_to(key));
        let Some((bound, leaf)) = earlier.next_back() else { return };
        let Ok(at) = leaf.search(key) else { return };
        let was_live = !leaf.is_tombstone(at);
        self.memory_bytes -= leaf.memory_bytes();
        leaf.remove(at);
        self.memory_bytes += leaf.memory_bytes();
        if was_live {
            self.live_count -= 1;
            note_liveness(&mut self.live_leaves, bound, leaf, true);
        }
        if leaf.len() < MAX_ENTRIES / 4
            && leaf.size_bytes() < MAX_BYTES / 4
            && let Some((previous_bound, previous)) = earlier.next_back()
        {
            self.memory_bytes -= entry_bytes(previous_bound, previous) + entry_bytes(bound, leaf);
            let mut joined = std::mem::take(previous);
            if let Some(last) = joined.len().checked_sub(1) {
                assert!(joined.key(last)[..] < bound[..], "a leaf ends before the next bound");
            }
            (0..leaf.len()).for_each(|at| {
                joined.insert(joined.len(), &leaf.key(at), leaf.entry(at).1, leaf.is_tombstone(at))
            });
            let [bound, previous_bound] = [bound, previous_bound].map(LowerBound::clone);
            self.leaves.remove(&bound);
            self.live_leaves.remove(&bound);
            self.store(previous_bound, joined);
        }
    }

    /// A cursor at the first key that is not less than `from`.
    pub fn cursor(&self, from: &[u8]) -> Cursor<'_> {
        let leaf = self.leaves.range::<[u8], _>(up_to(from)).next_back().map(|(_, leaf)| leaf);
        let mut cursor = Cursor {
            map: self,
            skips_tombstones: false,
            leaf,
            at: leaf.map_or(0, |leaf| leaf.search(from).unwrap_or_else(|at| at)),
            later: self.leaves.range::<[u8], _>((Excluded(from), Unbounded)),
            key: leaf.map_or(&[][..], Leaf::prefix).into(),
            value: &[],
        };
        cursor.settle();
        cursor
    }

    /// Like `cursor`, but it skips tombstones.
    pub fn live_cursor(&self, from: &[u8]) -> Cursor<'_> {
        let mut cursor = Cursor { skips_tombstones: true, ..self.cursor(from) };
        cursor.settle();
        cursor
    }

    #[cfg(test)]
    pub(crate) fn leaf_count(&self) -> usize {
        self.leaves.len()
    }

    #[cfg(test)]
    pub(crate) fn recounted_bytes(&self) -> usize {
        self.leaves.iter().map(|(bound, leaf)| entry_bytes(bound, leaf)).sum()
    }
}

/// Walks a map in order. It is not an `Iterator`, because it assembles each key in its own buffer.
pub struct Cursor<'a> {
    map: &'a PrefixMap,
    skips_tombstones: bool,
    leaf: Option<&'a Leaf>,
    at: usize,
    later: btree_map::Range<'a, LowerBound, Leaf>,
    key: Vec<u8>,
    value: &'a [u8],
}

impl<'a> Cursor<'a> {
    /// The current key, unless the cursor has passed the last one.
    #[inline]
    pub fn key(&self) -> Option<&[u8]> {
        self.leaf.map(|_| &self.key[..])
    }

    /// The value of the current key.
    #[inline]
    pub fn value(&self) -> &'a [u8] {
        self.value
    }

    /// Moves forward by `count` keys.
    pub fn skip(&mut self, count: usize) {
        for _ in 0..count {
            self.at += 1;
            self.settle();
        }
    }

    /// Moves to the first entry at or after the current position, past tombstones if it skips them.
    fn settle(&mut self) {
        while let Some(leaf) = self.leaf {
            if self.at >= leaf.len() {
                self.at = 0;
                self.leaf = self.next_leaf();
                self.leaf.map_or(&[][..], Leaf::prefix).clone_into(&mut self.key);
            } else if self.skips_tombstones && leaf.is_tombstone(self.at) {
                self.at += 1;
            } else {
                let (suffix, value) = leaf.entry(self.at);
                self.key.truncate(leaf.prefix().len());
                self.key.extend_from_slice(suffix);
                self.value = value;
                return;
            }
        }
    }

    fn next_leaf(&mut self) -> Option<&'a Leaf> {
        let (bound, leaf) = self.later.next()?;
        if !self.skips_tombstones || leaf.has_live() {
            return Some(leaf);
        }
        let live_bound = self.map.live_leaves.range::<LowerBound, _>(bound..).next()?;
        self.later = self.map.leaves.range::<LowerBound, _>(live_bound..);
        self.later.next().map(|(_, leaf)| leaf)
    }
}
