//! A *sweep* removes a key range of any size, such as a deleted directory, in bounded commits.
//!
//! The commit that applies an entry only records which prefixes it cleared. The rows are then
//! removed in further commits, before anything else is applied. Meanwhile readers see the state
//! before the entry. After a crash the sweep is finished while the store opens.

use std::collections::BTreeSet;
use std::ops::Bound;

use kv::{Cache, Key, Record};
use serde::{Deserialize, Serialize};
use storage::{Disk, Durability, Space, StoreError, Writes, behind};

use super::request_tables::{ABSENT_KEYS, RequestTables};
use super::rows::{end_of, record, record_key};

const MAX_ROWS: usize = 512;
/// A commit is closed once it reaches this size, or has `MAX_ROWS` rows.
const MAX_BYTES: usize = 1 << 20;

/// Rows that are logically removed but may still be on the disk.
#[derive(Default, Serialize, Deserialize)]
pub struct Sweep {
    /// The cleared prefixes. No element is a prefix of another.
    prefixes: BTreeSet<Vec<u8>>,
    /// Rows that were written after their prefix was cleared.
    kept: BTreeSet<Vec<u8>>,
}

impl Sweep {
    /// Whether nothing was cleared.
    pub fn is_empty(&self) -> bool {
        self.prefixes.is_empty()
    }

    /// Removes all rows with this prefix that were written so far.
    pub(crate) fn clear(&mut self, prefix: Vec<u8>) {
        let range = prefix.clone()..end_of(&prefix);
        self.kept.extract_if(range.clone(), |_| true).for_each(drop);
        if self.prefix_of(&prefix).is_none() {
            self.prefixes.extract_if(range, |_| true).for_each(drop);
            self.prefixes.insert(prefix);
        }
    }

    /// Exempts a row that is being written.
    pub(crate) fn keep(&mut self, row: &[u8]) {
        if self.prefix_of(row).is_some() {
            self.kept.insert(row.into());
        }
    }

    /// The cleared prefix that covers `row`, if there is one.
    pub(crate) fn prefix_of(&self, row: &[u8]) -> Option<&[u8]> {
        let mut before = self.prefixes.range::<[u8], _>((Bound::Unbounded, Bound::Included(row)));
        before.next_back().map(Vec::as_slice).filter(|prefix| row.starts_with(prefix))
    }

    /// Whether a row is logically removed.
    pub(crate) fn removes(&self, row: &[u8]) -> bool {
        self.prefix_of(row).is_some() && !self.kept.contains(row)
    }

    /// Removes the rows from the state with the number `state`, and from the cache. The result does
    /// not depend on where an earlier run was interrupted.
    pub fn run(
        &self,
        disk: &Disk,
        state: u32,
        cache: &mut Cache<Record>,
    ) -> Result<(), StoreError> {
        for prefix in &self.prefixes {
            let (mut from, to) = (prefix.clone(), end_of(prefix));
            loop {
                let rows = disk.view().keys(Space::State(state), &from, &to, MAX_ROWS);
                let Some(last) = rows.last() else { break };
                from = behind(last);
                let mut rows = rows.iter().filter(|row| !self.kept.contains(*row)).peekable();
                while rows.peek().is_some() {
                    remove_some(disk, state, cache, &mut rows)?;
                }
            }
        }
        Ok(())
    }
}

/// Removes as many rows as fit into one commit. A removed key keeps its request table (its recent
/// requests, for detecting retries), which takes a slot in the ring that limits such tables.
fn remove_some<'a>(
    disk: &Disk,
    state: u32,
    cache: &mut Cache<Record>,
    rows: &mut impl Iterator<Item = &'a Vec<u8>>,
) -> Result<(), StoreError> {
    let mut tables = RequestTables::new(disk, state, ABSENT_KEYS);
    let (mut writes, mut table_bytes, mut removed) = (Writes::default(), 0, Vec::new());
    while writes.size_bytes() + table_bytes < MAX_BYTES
        && let Some(row) = rows.next()
    {
        writes.remove(Space::State(state), row);
        let Some(key) = record_key(row) else { continue };
        cache.take(&key);
        let is_live =
            |other: &Key| Ok(!removed.contains(other) && record(disk, state, other)?.is_live());
        table_bytes += tables.give_slot(&key, is_live)?;
        removed.push(key);
    }
    tables.write_to(&mut writes);
    disk.commit(writes, Durability::Later)
}
