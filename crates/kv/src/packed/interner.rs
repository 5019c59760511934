//! Byte strings that are stored once, however many records refer to them.
//!
//! The strings are packed into *pages* of `PAGE_SLOTS` strings, which avoids an allocation for
//! each. The hash tables (*shards*) hold only the strings' numbers. Tests use tiny sizes, to reach
//! every case with few strings.

use std::collections::BTreeSet;
use std::hash::BuildHasher;
use std::ops::Range;

use foldhash::quality::RandomState;
use hashbrown::HashTable;

use crate::packed::arrays::{block_bytes, resize_range, vector_bytes};

const PAGE_SLOTS: usize = if cfg!(test) { 4 } else { 64 };
/// The strings are spread over this many hash tables, since a table is copied when it grows.
const SHARDS: usize = if cfg!(test) { 2 } else { 256 };
/// Up to this many strings share a single table, in which a lookup misses the cache less often.
const MIN_SHARDED_STRINGS: usize = if cfg!(test) { 16 } else { 50_000 };

/// Gives each string a small number, and counts the references to it.
pub struct Interner {
    pages: Pages,
    /// The pages with a free slot.
    vacant: BTreeSet<usize>,
    shards: Vec<HashTable<u32>>,
    hasher: RandomState,
    /// The sum of [`Page::memory_bytes`].
    page_bytes: usize,
}

/// A string's number selects its page and slot. A page without strings is freed.
#[derive(Default)]
struct Pages(Vec<Option<Box<Page>>>);

struct Page {
    /// The strings of all slots, back to back.
    bytes: Vec<u8>,
    /// Where each slot's string ends in `bytes`.
    ends: [u16; PAGE_SLOTS],
    /// Zero for a free slot.
    references: [u32; PAGE_SLOTS],
}

impl Page {
    const EMPTY: Page =
        Page { bytes: Vec::new(), ends: [0; PAGE_SLOTS], references: [0; PAGE_SLOTS] };

    #[inline]
    fn range(&self, slot: usize) -> Range<usize> {
        slot.checked_sub(1).map_or(0, |it| self.ends[it].into())..self.ends[slot].into()
    }

    fn memory_bytes(&self) -> usize {
        block_bytes(size_of::<Page>()) + vector_bytes(&self.bytes)
    }

    fn set(&mut self, slot: usize, string: &[u8]) {
        let range = self.range(slot);
        let growth = string.len().wrapping_sub(range.len()) as u16;
        self.ends[slot..].iter_mut().for_each(|end| *end = end.wrapping_add(growth));
        resize_range(&mut self.bytes, range, string.len()).copy_from_slice(string);
        assert_eq!(
            usize::from(self.ends[PAGE_SLOTS - 1]),
            self.bytes.len(),
            "strings fill the page"
        );
    }
}

impl Pages {
    #[inline]
    fn get(&self, id: u32) -> &[u8] {
        let page = self.0[id as usize / PAGE_SLOTS].as_ref().expect("the string is referenced");
        &page.bytes[page.range(id as usize % PAGE_SLOTS)]
    }

    fn locate(&mut self, id: u32) -> (&mut Page, usize) {
        let page = self.0[id as usize / PAGE_SLOTS].as_mut().expect("the string is referenced");
        (page, id as usize % PAGE_SLOTS)
    }
}

impl Default for Interner {
    fn default() -> Self {
        Interner {
            pages: Pages::default(),
            vacant: BTreeSet::new(),
            shards: vec![HashTable::new()],
            hasher: RandomState::default(),
            page_bytes: 0,
        }
    }
}

impl Interner {
    /// The length of the longest string.
    pub const MAX_BYTES: usize = u16::MAX as usize / PAGE_SLOTS;

    /// The number of distinct strings.
    pub fn count(&self) -> usize {
        self.shards.iter().map(HashTable::len).sum()
    }

    /// The allocated memory, in bytes.
    pub fn memory_bytes(&self) -> usize {
        let table_bytes: usize =
            self.shards.iter().map(|it| block_bytes(it.allocation_size())).sum();
        self.page_bytes + vector_bytes(&self.pages.0) + table_bytes
    }

    /// The string with this ID. The caller must hold a reference to it from `acquire`.
    #[inline]
    pub fn get(&self, id: u32) -> &[u8] {
        self.pages.get(id)
    }

    /// Adds a reference to a string, and returns its number.
    pub fn acquire(&mut self, string: &[u8]) -> u32 {
        let hash = self.hasher.hash_one(string);
        let shard = &self.shards[self.shard_of(hash)];
        if let Some(&id) = shard.find(hash, |id| self.get(*id) == string) {
            let (page, slot) = self.pages.locate(id);
            page.references[slot] += 1;
            return id;
        }
        if self.shards.len() == 1 && shard.len() == MIN_SHARDED_STRINGS {
            let unsharded = std::mem::replace(&mut self.shards, vec![HashTable::new(); SHARDS]);
            for id in unsharded.into_iter().flatten() {
                self.list(self.hasher.hash_one(self.get(id)), id);
            }
        }
        let id = self.store(string);
        self.list(hash, id);
        id
    }

    /// Picks a shard by the hash's middle bits, because the hash tables use the lowest and the
    /// highest. The number of shards is a power of two.
    fn shard_of(&self, hash: u64) -> usize {
        (hash >> 32) as usize & (self.shards.len() - 1)
    }

    /// Adds a stored string's number to its hash table.
    fn list(&mut self, hash: u64, id: u32) {
        let shard = self.shard_of(hash);
        let hash_of = |id: &u32| self.hasher.hash_one(self.pages.get(*id));
        self.shards[shard].insert_unique(hash, id, hash_of);
    }

    fn store(&mut self, string: &[u8]) -> u32 {
        assert!(string.len() <= Self::MAX_BYTES, "the string is too long");
        let number = self.vacant.first().copied().unwrap_or(self.pages.0.len());
        if number == self.pages.0.len() {
            self.pages.0.push(None);
            self.vacant.insert(number);
        }
        self.page_bytes -= self.pages.0[number].as_ref().map_or(0, |page| page.memory_bytes());
        let page = self.pages.0[number].get_or_insert_with(|| Box::new(Page::EMPTY));
        let slot = page.references.iter().position(|it| *it == 0).expect("the page is vacant");
        assert!(page.range(slot).is_empty(), "a free slot holds no string");
        page.set(slot, string);
        page.references[slot] = 1;
        if !page.references[slot..].contains(&0) {
            self.vacant.remove(&number);
            if slot == PAGE_SLOTS - 1 {
                // Frees the full page's spare capacity by cloning its bytes.
                page.bytes = page.bytes.clone();
            }
        }
        self.page_bytes += page.memory_bytes();
        u32::try_from(number * PAGE_SLOTS + slot).expect("there are fewer than 2^32 strings")
    }

    /// Drops a reference to a string, and frees the string if it was the last reference.
    pub fn release(&mut self, id: u32) {
        let (page, slot) = self.pages.locate(id);
        page.references[slot] -= 1;
        if page.references[slot] > 0 {
            return;
        }
        let hash = self.hasher.hash_one(&page.bytes[page.range(slot)]);
        self.page_bytes -= page.memory_bytes();
        page.set(slot, &[]);
        let number = id as usize / PAGE_SLOTS;
        self.pages.0[number].take_if(|page| page.references == [0; PAGE_SLOTS]);
        self.page_bytes += self.pages.0[number].as_ref().map_or(0, |page| page.memory_bytes());
        self.vacant.insert(number);
        let shard = self.shard_of(hash);
        let shard = &mut self.shards[shard];
        shard.find_entry(hash, |other| *other == id).expect("every string is listed").remove();
        if shard.len() < shard.capacity() / 8 {
            shard.shrink_to_fit(|id| self.hasher.hash_one(self.pages.get(*id)));
        }
    }

    #[cfg(test)]
    pub(crate) fn miscounted_bytes(&self) -> usize {
        self.page_bytes.abs_diff(self.pages.0.iter().flatten().map(|it| it.memory_bytes()).sum())
    }
}
