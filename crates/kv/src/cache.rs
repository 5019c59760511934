//! A per-key LRU cache with a size limit in bytes.

use std::collections::BTreeMap;
use std::fmt;

use lru::LruCache;

use super::Key;

/// A value that can report its size.
pub trait ByteSize {
    /// The size in bytes of the part that grows with clients' data.
    fn size_bytes(&self) -> usize;
}

/// A map from keys to values that evicts the least recently used entries when it is full.
#[derive(Clone)]
pub struct Cache<V> {
    by_key: LruCache<Key, V>,
    bytes: usize,
    limit_bytes: usize,
}

impl<V: ByteSize> Cache<V> {
    /// The approximate size of an entry, excluding its key and value.
    const OVERHEAD_BYTES: usize = 200;

    /// Creates a cache that holds about `limit_bytes` in total.
    pub fn new(limit_bytes: usize) -> Self {
        Cache { by_key: LruCache::unbounded(), bytes: 0, limit_bytes }
    }

    /// Removes and returns the value of a key.
    pub fn take(&mut self, key: &Key) -> Option<V> {
        let value = self.by_key.pop(key)?;
        self.bytes -= Self::cost(key, &value);
        Some(value)
    }

    /// Returns the value of a key and marks it as recently used.
    pub fn get(&mut self, key: &Key) -> Option<&V> {
        self.by_key.get(key)
    }

    /// Whether the key is cached. This does not count as a use.
    pub fn contains(&self, key: &Key) -> bool {
        self.by_key.contains(key)
    }

    /// The number of entries.
    pub fn len(&self) -> usize {
        self.by_key.len()
    }

    /// Whether the cache has no entries.
    pub fn is_empty(&self) -> bool {
        self.by_key.is_empty()
    }

    /// The approximate size of all entries.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Removes all entries.
    pub fn clear(&mut self) {
        self.by_key.clear();
        self.bytes = 0;
    }

    /// Inserts or replaces a value, and evicts entries until the cache is within its limit.
    pub fn insert(&mut self, key: Key, value: V) {
        self.bytes += Self::cost(&key, &value);
        if let Some((key, old)) = self.by_key.push(key, value) {
            self.bytes -= Self::cost(&key, &old);
        }
        self.resize(self.limit_bytes);
    }

    /// Changes the limit, and evicts entries until the cache is within it.
    pub fn resize(&mut self, limit_bytes: usize) {
        self.limit_bytes = limit_bytes;
        while self.bytes > limit_bytes {
            self.evict_oldest();
        }
    }

    /// Evicts entries, least recently used first, and stops at the first that has not expired. This
    /// lets the allocator return memory pages that a few old entries would otherwise pin.
    pub fn evict_expired(&mut self, is_expired: impl Fn(&V) -> bool) {
        while self.by_key.peek_lru().is_some_and(|(_, value)| is_expired(value)) {
            self.evict_oldest();
        }
    }

    fn evict_oldest(&mut self) {
        let (key, old) = self.by_key.pop_lru().expect("the cache is not empty");
        self.bytes -= Self::cost(&key, &old);
    }

    fn cost(key: &Key, value: &V) -> usize {
        key.as_str().len() + value.size_bytes() + Self::OVERHEAD_BYTES
    }
}

/// Prints the entries in key order, regardless of when they were used.
impl<V: fmt::Debug> fmt::Debug for Cache<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.by_key.iter().collect::<BTreeMap<_, _>>()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Bytes(usize);

    impl ByteSize for Bytes {
        fn size_bytes(&self) -> usize {
            self.0
        }
    }

    #[test]
    fn the_bytes_are_bounded_and_the_oldest_go_first() {
        let mut values = Cache::new(10_000);
        let key = |i: usize| Key::try_from(format!("k{i}").as_str()).unwrap();
        for i in 0..1000 {
            values.insert(key(i), Bytes(1000));
            assert!(values.bytes <= 10_000);
        }
        assert!(values.by_key.len() >= 8 && values.take(&key(999)).is_some());
        assert!(values.take(&key(999)).is_none() && values.take(&key(0)).is_none());
        values.insert(key(999), Bytes(1));
        values.insert(key(999), Bytes(2));
        values.insert(key(5), Bytes(20_000));
        assert!(values.by_key.is_empty() && values.bytes == 0);
    }
}
