//! A leaf of a `PrefixMap`: a run of neighboring keys with short values, in one buffer. The prefix
//! that the keys share is stored once. An entry is *live* or a *tombstone* (marked as deleted), and
//! `at` is an entry's position in the leaf.

use std::cmp::Ordering;
use std::ops::Range;

use crate::packed::arrays::{reserve, resize_range, search, shrink, vector_bytes};

/// The longest shared prefix. It bounds each entry's growth when a key without the prefix arrives.
const MAX_PREFIX_BYTES: usize = if cfg!(test) { 5 } else { 256 };

/// The bit that marks a tombstone. It is set in the byte that holds the value's length.
const TOMBSTONE: u8 = 0x80;

#[derive(Default)]
pub struct Leaf {
    prefix_bytes: usize,
    /// The prefix, and then for each entry the rest of its key, its value and the value's length.
    bytes: Vec<u8>,
    /// Where each entry ends.
    ends: Vec<u32>,
}

pub fn common_length(one: &[u8], other: &[u8]) -> usize {
    one.iter().zip(other).take_while(|(one, other)| one == other).count()
}

impl Leaf {
    pub fn len(&self) -> usize {
        self.ends.len()
    }

    pub fn size_bytes(&self) -> usize {
        self.bytes.len()
    }

    /// The allocated memory, in bytes.
    pub fn memory_bytes(&self) -> usize {
        vector_bytes(&self.bytes) + vector_bytes(&self.ends)
    }

    #[inline]
    pub fn prefix(&self) -> &[u8] {
        &self.bytes[..self.prefix_bytes]
    }

    #[inline]
    fn start(&self, at: usize) -> usize {
        at.checked_sub(1).map_or(self.prefix_bytes, |previous| self.ends[previous] as usize)
    }

    /// The key of an entry without the prefix, and its value.
    #[inline]
    pub fn entry(&self, at: usize) -> (&[u8], &[u8]) {
        let entry = &self.bytes[self.start(at)..self.ends[at] as usize];
        let (value_bytes, entry) = entry.split_last().expect("an entry ends with a length");
        entry.split_at(entry.len() - usize::from(value_bytes & !TOMBSTONE))
    }

    #[inline]
    pub fn is_tombstone(&self, at: usize) -> bool {
        self.bytes[self.ends[at] as usize - 1] & TOMBSTONE != 0
    }

    pub fn has_live(&self) -> bool {
        (0..self.len()).rev().any(|at| !self.is_tombstone(at))
    }

    pub fn key(&self, at: usize) -> Vec<u8> {
        [self.prefix(), self.entry(at).0].concat()
    }

    /// Where a key is, or where it belongs. The entries must be in order.
    pub fn search(&self, key: &[u8]) -> Result<usize, usize> {
        let (prefix, suffix) = key.split_at(self.prefix_bytes.min(key.len()));
        match prefix.cmp(self.prefix()) {
            Ordering::Less => Err(0),
            Ordering::Equal => search(self.len(), |at| self.entry(at).0.cmp(suffix)),
            Ordering::Greater => Err(self.len()),
        }
    }

    pub fn insert(&mut self, at: usize, key: &[u8], value: &[u8], is_tombstone: bool) {
        // The first key becomes the prefix, and a key without that prefix shortens it.
        if self.ends.is_empty() {
            *self = self.copy(0..0, key);
        } else if !key.starts_with(self.prefix()) {
            *self = self.copy(0..self.len(), &key[..common_length(key, self.prefix())]);
        }
        reserve(&mut self.ends, 1);
        self.ends.insert(at, self.start(at) as u32);
        self.replace(at, key, value, is_tombstone);
    }

    /// Overwrites an entry. Its key must have the leaf's prefix.
    pub fn replace(&mut self, at: usize, key: &[u8], value: &[u8], is_tombstone: bool) {
        let suffix = key.strip_prefix(self.prefix()).expect("the key has the leaf's prefix");
        let entry = self.resize(at, suffix.len() + value.len() + 1);
        let (stored_suffix, rest) = entry.split_at_mut(suffix.len());
        stored_suffix.copy_from_slice(suffix);
        rest[..value.len()].copy_from_slice(value);
        assert!(value.len() < TOMBSTONE.into(), "a value has at most 127 bytes");
        rest[value.len()] = value.len() as u8 | if is_tombstone { TOMBSTONE } else { 0 };
    }

    pub fn remove(&mut self, at: usize) {
        self.resize(at, 0);
        self.ends.remove(at);
        shrink(&mut self.ends);
    }

    fn resize(&mut self, at: usize, length: usize) -> &mut [u8] {
        assert_eq!(self.start(self.len()), self.bytes.len(), "the entries fill the leaf");
        let range = self.start(at)..self.ends[at] as usize;
        assert!(u32::try_from(self.bytes.len() + length).is_ok(), "a leaf has less than 4 GiB");
        let growth = length.wrapping_sub(range.len()) as u32;
        if growth != 0 {
            self.ends[at..].iter_mut().for_each(|end| *end = end.wrapping_add(growth));
        }
        resize_range(&mut self.bytes, range, length)
    }

    /// Copies `range` into a new leaf without spare capacity. The entries must be sorted.
    pub fn part(&self, range: Range<usize>) -> Leaf {
        let first = self.key(range.start);
        let shared = common_length(&first, &self.key(range.end - 1));
        self.copy(range, &first[..shared])
    }

    /// Copies a range of entries into a new leaf. All of them must start with `prefix`.
    fn copy(&self, range: Range<usize>, prefix: &[u8]) -> Leaf {
        let prefix = &prefix[..prefix.len().min(MAX_PREFIX_BYTES)];
        // A shorter prefix adds its lost bytes to each entry, and a longer one drops bytes.
        let added = self.prefix().get(prefix.len()..).unwrap_or_default();
        let dropped_bytes = prefix.len().saturating_sub(self.prefix_bytes);
        let kept = range.map(|at| self.start(at) + dropped_bytes..self.ends[at] as usize);
        let entry_bytes: usize = kept.clone().map(|kept| added.len() + kept.len()).sum();
        let mut bytes = Vec::with_capacity(prefix.len() + entry_bytes);
        bytes.extend_from_slice(prefix);
        let ends = Vec::from_iter(kept.map(|kept| {
            bytes.extend_from_slice(added);
            bytes.extend_from_slice(&self.bytes[kept]);
            bytes.len() as u32
        }));
        Leaf { prefix_bytes: prefix.len(), bytes, ends }
    }
}
