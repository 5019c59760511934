//! A map that is bounded in bytes and drops its oldest entries first.

use std::collections::BTreeMap;
use std::hash::Hash;

use foldhash::HashMap;

#[derive(Clone)]
pub struct Recent<K, V> {
    entries: HashMap<K, (u64, V)>,
    /// Keys and their sizes, in the order of insertion.
    order: BTreeMap<u64, (K, usize)>,
    bytes: usize,
    limit_bytes: usize,
}

impl<K: Clone + Eq + Hash, V> Recent<K, V> {
    pub fn new(limit_bytes: usize) -> Self {
        Recent { entries: HashMap::default(), order: BTreeMap::new(), bytes: 0, limit_bytes }
    }

    pub fn get(&self, key: &K) -> Option<&V> {
        self.entries.get(key).map(|(_, value)| value)
    }

    pub(crate) fn remove(&mut self, key: &K) -> Option<V> {
        let (serial, value) = self.entries.remove(key)?;
        self.bytes -= self.order.remove(&serial).map_or(0, |(_, bytes)| bytes);
        Some(value)
    }

    /// Inserts the newest entry, which owns `heap_bytes`.
    pub(crate) fn insert(&mut self, key: K, value: V, heap_bytes: usize) {
        self.remove(&key);
        let bytes = heap_bytes + 2 * size_of::<(u64, K, K, V)>();
        let serial = self.order.last_key_value().map_or(0, |(serial, _)| serial + 1);
        self.order.insert(serial, (key.clone(), bytes));
        self.entries.insert(key, (serial, value));
        self.bytes += bytes;
        while self.bytes > self.limit_bytes
            && let Some((_, (oldest, bytes))) = self.order.pop_first()
        {
            self.entries.remove(&oldest);
            self.bytes -= bytes;
        }
    }
}
