//! An ordered map from byte strings to short values.

use std::collections::{BTreeMap, btree_map};
use std::ops::Bound::{self, Excluded, Included, Unbounded};

use smallvec::SmallVec;

use crate::prefix_leaf::{Leaf, common_length};

/// A leaf above either limit is split. One below a quarter of both joins its predecessor.
const MAX_ENTRIES: usize = if cfg!(test) { 8 } else { 64 };
const MAX_BYTES: usize = if cfg!(test) { 100 } else { 16 << 10 };

/// Short bounds lie in the tree's nodes, which saves a cache miss per comparison.
type LowerBound = SmallVec<[u8; 24]>;

/// Keys take little more than what distinguishes them from their neighbors. A value has at most
/// 255 bytes.
#[derive(Default)]
pub struct PrefixMap {
    /// By a lower bound of their keys. The first has the empty bound, and only it may be empty.
    leaves: BTreeMap<LowerBound, Leaf>,
    count: usize,
}

fn up_to(key: &[u8]) -> (Bound<&[u8]>, Bound<&[u8]>) {
    (Unbounded, Included(key))
}

fn is_oversized(leaf: &Leaf) -> bool {
    leaf.len() > MAX_ENTRIES || (leaf.len() > 1 && leaf.size_bytes() > MAX_BYTES)
}

impl PrefixMap {
    /// The number of keys.
    pub fn len(&self) -> usize {
        self.count
    }

    /// Whether it has no keys.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// The value of a key.
    pub fn get(&self, key: &[u8]) -> Option<&[u8]> {
        let (_, leaf) = self.leaves.range::<[u8], _>(up_to(key)).next_back()?;
        Some(leaf.entry(leaf.search(key).ok()?).1)
    }

    /// Sets the value of a key.
    pub fn insert(&mut self, key: &[u8], value: &[u8]) {
        self.update(key, |_| value);
    }

    /// Sets a key to the value that `change` derives from its present one.
    pub fn update<V: AsRef<[u8]>>(&mut self, key: &[u8], change: impl FnOnce(Option<&[u8]>) -> V) {
        if self.leaves.is_empty() {
            self.leaves.insert(LowerBound::new(), Leaf::default());
        }
        let found = self.leaves.range_mut::<[u8], _>(up_to(key)).next_back();
        let (bound, leaf) = found.expect("the first bound is empty");
        match leaf.search(key) {
            Ok(at) => leaf.replace(at, key, change(Some(leaf.entry(at).1)).as_ref()),
            Err(at) => {
                leaf.insert(at, key, change(None).as_ref());
                self.count += 1;
            }
        }
        if is_oversized(leaf) {
            let bound = bound.clone();
            let leaf = std::mem::take(leaf);
            self.store(bound, leaf);
        }
    }

    /// Replaces the leaf at a bound, and splits it if it is too large.
    fn store(&mut self, bound: LowerBound, leaf: Leaf) {
        if !is_oversized(&leaf) {
            self.leaves.insert(bound, leaf);
            return;
        }
        let middle = leaf.len() / 2;
        let upper = leaf.key(middle);
        let separator = &upper[..=common_length(&leaf.key(middle - 1), &upper)];
        self.store(bound, leaf.part(0..middle));
        self.store(LowerBound::from_slice(separator), leaf.part(middle..leaf.len()));
    }

    /// Removes a key, and returns what `read` makes of its value.
    pub fn remove<T>(&mut self, key: &[u8], read: impl FnOnce(&[u8]) -> T) -> Option<T> {
        let mut earlier = self.leaves.range_mut::<[u8], _>(up_to(key));
        let (bound, leaf) = earlier.next_back()?;
        let at = leaf.search(key).ok()?;
        let value = read(leaf.entry(at).1);
        leaf.remove(at);
        self.count -= 1;
        if leaf.len() < MAX_ENTRIES / 4
            && leaf.size_bytes() < MAX_BYTES / 4
            && let Some((previous_bound, previous)) = earlier.next_back()
        {
            let mut joined = std::mem::take(previous);
            (0..leaf.len())
                .for_each(|at| joined.insert(joined.len(), &leaf.key(at), leaf.entry(at).1));
            let [bound, previous_bound] = [bound, previous_bound].map(LowerBound::clone);
            self.leaves.remove(&bound);
            self.store(previous_bound, joined);
        }
        Some(value)
    }

    /// A cursor at the first key that is not less than `from`.
    pub fn cursor(&self, from: &[u8]) -> Cursor<'_> {
        let leaf = self.leaves.range::<[u8], _>(up_to(from)).next_back().map(|(_, leaf)| leaf);
        let mut cursor = Cursor {
            leaf,
            at: leaf.map_or(0, |leaf| leaf.search(from).unwrap_or_else(|at| at)),
            later: self.leaves.range::<[u8], _>((Excluded(from), Unbounded)),
            key: leaf.map_or(&[][..], Leaf::prefix).into(),
            value: &[],
        };
        cursor.skip(0);
        cursor
    }

    #[cfg(test)]
    pub(crate) fn leaf_count(&self) -> usize {
        self.leaves.len()
    }
}

/// Goes through a map in order. It is no iterator, because it assembles each key in its own buffer.
#[derive(Default)]
pub struct Cursor<'a> {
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

    /// Moves forward by so many keys.
    pub fn skip(&mut self, count: usize) {
        self.at += count;
        while let Some(leaf) = self.leaf {
            if self.at < leaf.len() {
                let (suffix, value) = leaf.entry(self.at);
                self.key.truncate(leaf.prefix().len());
                self.key.extend_from_slice(suffix);
                self.value = value;
                return;
            }
            self.at -= leaf.len();
            self.leaf = self.later.next().map(|(_, leaf)| leaf);
            self.leaf.map_or(&[][..], Leaf::prefix).clone_into(&mut self.key);
        }
    }
}
