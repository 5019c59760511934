//! An ordered table of records of numbers, for in-memory indexes with millions of entries. It is a
//! B-tree of *leaves*, each of which packs a run of consecutive records.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};

use crate::packed::arrays::tree_entry_bytes;
use crate::packed::table_leaf::Leaf;

/// A leaf above `MAX_RECORDS` is split, and a leaf below `MIN_RECORDS` is merged into the previous.
const MAX_RECORDS: usize = if cfg!(test) { 8 } else { 256 };
const MIN_RECORDS: usize = MAX_RECORDS / 4;

/// A sorted table of records with `N` fields, of which the first `K` are the key. Bytes that are
/// the same in all records of a leaf are stored only once.
#[derive(Default)]
pub struct Table<const K: usize, const N: usize> {
    /// Keyed by a lower bound of their keys, which is zero for the first. No leaf is empty.
    leaves: BTreeMap<[u64; K], Box<Leaf<N>>>,
    count: usize,
    /// The sum of [`Leaf::memory_bytes`].
    leaf_bytes: usize,
}

/// Recomputes `leaf_bytes`, because cloned leaves have no spare capacity.
impl<const K: usize, const N: usize> Clone for Table<K, N> {
    fn clone(&self) -> Self {
        let leaves = self.leaves.clone();
        let leaf_bytes = leaves.values().map(|leaf| leaf.memory_bytes()).sum();
        Table { leaves, count: self.count, leaf_bytes }
    }
}

fn key_of<const K: usize>(record: &[u64]) -> [u64; K] {
    *record.first_chunk().expect("the key is part of the record")
}

impl<const K: usize, const N: usize> Table<K, N> {
    /// The number of records.
    pub fn len(&self) -> usize {
        self.count
    }

    /// Whether it has no records.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// The allocated memory, in bytes.
    pub fn memory_bytes(&self) -> usize {
        self.leaf_bytes + self.leaves.len() * tree_entry_bytes::<[u64; K], usize>()
    }

    /// The record with a key.
    pub fn get(&self, key: [u64; K]) -> Option<[u64; N]> {
        self.finder().get(key)
    }

    /// Returns a `Finder` for several lookups, which are fastest if their keys are close together.
    pub fn finder(&self) -> Finder<'_, K, N> {
        Finder { table: self, previous: None }
    }

    /// Adds a record, and returns the one that it replaces.
    pub fn insert(&mut self, record: [u64; N]) -> Option<[u64; N]> {
        self.update(key_of(&record), |_| Some(record))
    }

    /// Passes the record with this key, if any, to `change`, and stores the result. If that is
    /// `None`, the table is left unchanged. Returns the old record.
    pub fn update(
        &mut self,
        key: [u64; K],
        change: impl FnOnce(Option<&[u64; N]>) -> Option<[u64; N]>,
    ) -> Option<[u64; N]> {
        // Most new keys are the highest, and need no search.
        let leaf = match self.leaves.last_entry().filter(|last| *last.key() <= key) {
            Some(last) => Some(last.into_mut()),
            None => self.leaves.range_mut(..=key).next_back().map(|(_, leaf)| leaf),
        };
        let Some(leaf) = leaf else {
            assert!(self.leaves.is_empty(), "the first leaf covers the lowest keys");
            self.store([0; K], &[change(None)?]);
            self.count = 1;
            return None;
        };
        let found = leaf.search(&key);
        let old = found.ok().map(|at| leaf.get(at));
        let Some(record) = change(old.as_ref()) else { return old };
        assert_eq!(key_of(&record), key, "an update keeps the key");
        self.count += usize::from(old.is_none());
        match found {
            Err(at) if leaf.len() == MAX_RECORDS => self.insert_into_full(at, record),
            Ok(at) | Err(at) => {
                self.leaf_bytes -= leaf.memory_bytes();
                leaf.put(at, &record, old.is_some());
                self.leaf_bytes += leaf.memory_bytes();
            }
        }
        old
    }

    fn insert_into_full(&mut self, at: usize, record: [u64; N]) {
        let key: [u64; K] = key_of(&record);
        let is_last = at == MAX_RECORDS && self.leaves.range(key..).next().is_none();
        let (&bound, leaf) = self.leaves.range_mut(..=key).next_back().expect("it was found");
        if is_last {
            // A new highest key starts a new leaf. Clone the full leaf to free its spare capacity.
            self.leaf_bytes -= leaf.memory_bytes();
            *leaf = leaf.clone();
            self.leaf_bytes += leaf.memory_bytes();
            return self.store(key, &[record]);
        }
        let mut records = leaf.records();
        records.insert(at, record);
        self.store(bound, &records);
    }

    /// Replaces the leaf at a bound by as many as these records need.
    fn store(&mut self, bound: [u64; K], records: &[[u64; N]]) {
        if records.len() > MAX_RECORDS {
            let (lower, upper) = records.split_at(records.len() / 2);
            self.store(bound, lower);
            self.store(key_of(&upper[0]), upper);
        } else if !records.is_empty() {
            assert!(bound <= key_of(&records[0]), "no key lies below the bound of its leaf");
            assert!(records.is_sorted_by(|one, next| one[..K] < next[..K]), "the keys ascend");
            let leaf = Box::new(Leaf::new(records));
            self.leaf_bytes += leaf.memory_bytes();
            let replaced = self.leaves.insert(bound, leaf);
            self.leaf_bytes -= replaced.map_or(0, |leaf| leaf.memory_bytes());
        }
    }

    fn remove_leaf(&mut self, bound: [u64; K]) {
        self.leaf_bytes -= self.leaves.remove(&bound).expect("it was found").memory_bytes();
    }

    /// Removes and returns the record with a key.
    pub fn remove(&mut self, key: [u64; K]) -> Option<[u64; N]> {
        self.remove_if(key, |_| true)
    }

    /// Removes and returns the record with a key, if the record meets a condition.
    pub fn remove_if(
        &mut self,
        key: [u64; K],
        condition: impl FnOnce(&[u64; N]) -> bool,
    ) -> Option<[u64; N]> {
        let mut earlier = self.leaves.range_mut(..=key);
        let (&bound, leaf) = earlier.next_back()?;
        let at = leaf.search(&key).ok()?;
        let record = Some(leaf.get(at)).filter(condition)?;
        self.leaf_bytes -= leaf.memory_bytes();
        leaf.remove(at);
        self.leaf_bytes += leaf.memory_bytes();
        self.count -= 1;
        if leaf.len() == 0 {
            self.remove_leaf(bound);
            self.lower_first_bound();
        } else if leaf.len() < MIN_RECORDS
            && let Some((&previous_bound, previous)) = earlier.next_back()
        {
            let records = [previous.records(), leaf.records()].concat();
            self.remove_leaf(bound);
            self.store(previous_bound, &records);
        }
        assert_eq!(self.count == 0, self.leaves.is_empty(), "no leaf is empty");
        Some(record)
    }

    /// Removes and returns the records before a key. It moves whole leaves.
    pub fn remove_before(&mut self, key: [u64; K]) -> Self {
        let rest = self.leaves.split_off(&key);
        let leaves = std::mem::replace(&mut self.leaves, rest);
        let leaf_bytes = leaves.values().map(|leaf| leaf.memory_bytes()).sum();
        self.leaf_bytes -= leaf_bytes;
        let mut removed = Table { leaves, count: 0, leaf_bytes };
        if let Some((bound, leaf)) = removed.leaves.pop_last() {
            removed.leaf_bytes -= leaf.memory_bytes();
            let records = leaf.records();
            let (lower, upper) = records.split_at(leaf.search(&key).unwrap_or_else(|at| at));
            removed.store(bound, lower);
            self.store([0; K], upper);
        }
        self.lower_first_bound();
        removed.count = removed.leaves.values().map(|leaf| leaf.len()).sum();
        self.count -= removed.count;
        removed
    }

    fn lower_first_bound(&mut self) {
        if let Some(first) = self.leaves.first_entry().filter(|it| *it.key() != [0; K]) {
            let leaf = first.remove();
            self.leaves.insert([0; K], leaf);
        }
    }

    /// The leaves that hold the records from `key` on, each with the position to start at.
    fn leaves_from(&self, key: [u64; K]) -> impl Iterator<Item = (&Leaf<N>, usize)> {
        let first = self.leaves.range(..=key).next_back();
        let first = first.map(|(_, leaf)| (&**leaf, leaf.search(&key).unwrap_or_else(|at| at)));
        let later = std::iter::once_with(move || self.leaves.range((Excluded(key), Unbounded)));
        first.into_iter().chain(later.flatten().map(|(_, leaf)| (&**leaf, 0)))
    }

    /// All records, in order.
    pub fn iter(&self) -> impl Iterator<Item = [u64; N]> {
        self.ascending([0; K])
    }

    /// The records from a key on, in order.
    pub fn ascending(&self, key: [u64; K]) -> impl Iterator<Item = [u64; N]> {
        // This is written out because `flat_map` would move each record several times.
        let (mut leaves, mut current) = (self.leaves_from(key), None::<(&Leaf<N>, usize)>);
        std::iter::from_fn(move || {
            while current.is_none_or(|(leaf, at)| at == leaf.len()) {
                current = Some(leaves.next()?);
            }
            let (leaf, at) = current.as_mut()?;
            *at += 1;
            Some(leaf.get(*at - 1))
        })
    }

    /// The records up to and including a key, highest first.
    pub fn descending(&self, key: [u64; K]) -> impl Iterator<Item = [u64; N]> {
        self.leaves.range(..=key).rev().flat_map(move |(_, leaf)| {
            let end = leaf.search(&key).map_or_else(|at| at, |at| at + 1);
            (0..end).rev().map(|at| leaf.get(at))
        })
    }

    /// Calls `visit` for each record at or after `from` whose `field` equals `value`. Stops after
    /// about `budget` records or skipped leaves, and then returns the key at which to continue.
    pub fn select(
        &self,
        from: [u64; K],
        field: usize,
        value: u64,
        mut budget: usize,
        mut visit: impl FnMut(&[u64; N]),
    ) -> Option<[u64; K]> {
        for (leaf, start) in self.leaves_from(from) {
            // A leaf that cannot match is skipped, and costs only one record of the budget.
            let end = if leaf.may_have(field, value) { leaf.len() } else { start + 1 };
            for record in (start..end.min(leaf.len())).map(|at| leaf.get(at)) {
                let Some(rest) = budget.checked_sub(1) else { return Some(key_of(&record)) };
                budget = rest;
                if record[field] == value {
                    visit(&record);
                }
            }
        }
        None
    }

    #[cfg(test)]
    pub(crate) fn leaf_count(&self) -> usize {
        self.leaves.len()
    }

    #[cfg(test)]
    pub(crate) fn recounted_bytes(&self) -> usize {
        let entry_bytes = tree_entry_bytes::<[u64; K], usize>();
        self.leaves.values().map(|leaf| entry_bytes + leaf.memory_bytes()).sum()
    }
}

/// Finds records of a table, beginning each search where the previous one ended.
pub struct Finder<'a, const K: usize, const N: usize> {
    table: &'a Table<K, N>,
    previous: Option<(&'a Leaf<N>, usize)>,
}

impl<const K: usize, const N: usize> Finder<'_, K, N> {
    /// The record with a key.
    pub fn get(&mut self, key: [u64; K]) -> Option<[u64; N]> {
        let near = self.previous.and_then(|(leaf, at)| {
            let is_next = at + 1 < leaf.len() && leaf.compare(at + 1, &key).is_eq();
            Some((leaf, if is_next { at + 1 } else { leaf.search(&key).ok()? }))
        });
        self.previous = near.or_else(|| {
            let (_, leaf) = self.table.leaves.range(..=key).next_back()?;
            Some((&**leaf, leaf.search(&key).ok()?))
        });
        self.previous.map(|(leaf, at)| leaf.get(at))
    }
}
