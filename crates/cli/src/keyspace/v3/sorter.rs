//! An external merge sort: applies changes to keys, and returns them sorted, in bounded memory.

use std::collections::BTreeMap;
use std::io;

use bytes::Bytes;
use etcd_proto::KeyValue;

use super::spool::{Spool, detached, size_bytes};

/// The keys in memory are spilled to a file when they exceed this size.
const MEMORY_BYTES: usize = if cfg!(test) { 2000 } else { 16 << 20 };
/// When there are this many files, they are merged into one before another is added.
const MAX_RUNS: usize = if cfg!(test) { 3 } else { 24 };

/// Keys in order.
pub type Keys = Box<dyn Iterator<Item = io::Result<KeyValue>> + Send>;

#[derive(Default)]
pub struct Sorter {
    /// Files of sorted keys, oldest first. Input that is in order needs only one.
    runs: Vec<Spool>,
    /// The last key of the newest run.
    last: Bytes,
    newest: BTreeMap<Bytes, KeyValue>,
    bytes: usize,
}

impl Sorter {
    /// Replaces the earlier state of a key. Version 0 deletes it.
    pub fn push(&mut self, pair: KeyValue) -> io::Result<()> {
        let pair = detached(pair);
        self.bytes += size_bytes(&pair);
        let replaced = self.newest.insert(pair.key.clone(), pair);
        self.bytes -= replaced.as_ref().map_or(0, size_bytes);
        if self.bytes >= MEMORY_BYTES { self.spill() } else { Ok(()) }
    }

    /// The keys that exist after all changes.
    pub fn finish(self) -> io::Result<Keys> {
        merge(self.runs, Box::new(self.newest.into_values().map(Ok)))
    }

    fn spill(&mut self) -> io::Result<()> {
        let newest = std::mem::take(&mut self.newest);
        let continues_run = newest.keys().next().is_some_and(|first| *first > self.last);
        if self.runs.is_empty() || !continues_run {
            if self.runs.len() >= MAX_RUNS {
                let mut all = Spool::new()?;
                let mut keys = merge(std::mem::take(&mut self.runs), Box::new(std::iter::empty()))?;
                keys.try_for_each(|pair| all.push(pair?))?;
                self.runs.push(all);
            }
            self.runs.push(Spool::new()?);
        }
        (self.last, self.bytes) = (newest.keys().next_back().cloned().unwrap_or_default(), 0);
        let run = self.runs.last_mut().expect("there is one by now");
        newest.into_values().try_for_each(|pair| run.push(pair))
    }
}

/// Takes each key from the newest run that has it, and drops the deletions.
fn merge(runs: Vec<Spool>, newest: Keys) -> io::Result<Keys> {
    let mut all = newest;
    for run in runs.into_iter().rev() {
        all = Box::new(overlay(run.into_keys()?, all));
    }
    Ok(Box::new(all.filter(|pair| !pair.as_ref().is_ok_and(|pair| pair.version == 0))))
}

fn overlay(
    older: impl Iterator<Item = io::Result<KeyValue>>,
    newer: Keys,
) -> impl Iterator<Item = io::Result<KeyValue>> {
    let (mut older, mut newer) = (older.peekable(), newer.peekable());
    std::iter::from_fn(move || match (older.peek(), newer.peek()) {
        (Some(Ok(old)), Some(Ok(new))) if old.key == new.key => older.next().and(newer.next()),
        (Some(Ok(old)), Some(Ok(new))) if old.key < new.key => older.next(),
        (Some(Err(_)), _) | (_, None) => older.next(),
        (_, Some(_)) => newer.next(),
    })
}

#[cfg(test)]
mod tests {
    use rand::rngs::SmallRng;
    use rand::{RngExt, SeedableRng};

    use super::*;

    #[test]
    fn the_latest_change_of_each_key_wins_however_the_input_is_spilled() {
        let mut random = SmallRng::seed_from_u64(1);
        let (mut sorter, mut expected) = (Sorter::default(), BTreeMap::new());
        for mod_revision in 0..1000 {
            // A backup in order, and then changes.
            let (key, version) = match mod_revision {
                ..200 => (mod_revision, 1),
                _ => (random.random_range(0..300), random.random_range(0..3)),
            };
            let key = Bytes::from(format!("{key:03}"));
            let pair = KeyValue { key: key.clone(), mod_revision, version, ..KeyValue::default() };
            sorter.push(pair.clone()).unwrap();
            expected.insert(key, pair);
            assert!(sorter.runs.len() <= if mod_revision < 200 { 1 } else { MAX_RUNS });
        }
        let live = expected.into_values().filter(|pair| pair.version > 0);
        assert!(sorter.finish().unwrap().map(Result::unwrap).eq(live));
    }
}
