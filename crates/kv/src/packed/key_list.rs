//! A list of byte strings that only grows.

use std::cmp::Ordering;

use smallvec::SmallVec;

use crate::packed::arrays::{block_bytes, search};
use crate::packed::prefix_leaf::Leaf;

const LEAF_KEYS: usize = if cfg!(test) { 4 } else { 64 };

/// Keys in the order of their insertion. Sorted keys take the least memory.
#[derive(Default)]
pub struct KeyList {
    /// All leaves but the last are full.
    leaves: SmallVec<Leaf, 1>,
}

impl KeyList {
    /// The number of keys.
    pub fn len(&self) -> usize {
        self.leaves.split_last().map_or(0, |(last, full)| full.len() * LEAF_KEYS + last.len())
    }

    /// Whether it has no keys.
    pub fn is_empty(&self) -> bool {
        self.leaves.is_empty()
    }

    /// The allocated memory, in bytes.
    pub fn memory_bytes(&self) -> usize {
        let list_bytes = if self.leaves.spilled() { self.leaves.capacity() } else { 0 };
        let leaf_bytes: usize = self.leaves.iter().map(Leaf::memory_bytes).sum();
        block_bytes(list_bytes * size_of::<Leaf>()) + leaf_bytes
    }

    /// Appends a key.
    pub fn push(&mut self, key: &[u8]) {
        let count = self.len();
        if count.is_multiple_of(LEAF_KEYS) {
            self.leaves.push(Leaf::default());
        }
        self.leaves[count / LEAF_KEYS].insert(count % LEAF_KEYS, key, &[], false);
    }

    /// The key at a position, which must exist.
    pub fn key(&self, at: usize) -> Vec<u8> {
        self.leaves[at / LEAF_KEYS].key(at % LEAF_KEYS)
    }

    /// The number of keys that meet `condition`. Those keys must precede all the others.
    pub fn partition_point(&self, condition: impl Fn(&[u8]) -> bool) -> usize {
        let side = |at| if condition(&self.key(at)) { Ordering::Less } else { Ordering::Greater };
        search(self.len(), side).unwrap_or_else(|at| at)
    }
}
