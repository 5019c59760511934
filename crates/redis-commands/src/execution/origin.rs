//! Tracks which request stored each value without a TTL: the value's *origin*. A delayed `EXPIRE`
//! uses it to tell whether the value is older than the command, or may be another client's.
//!
//! An `EXPIRE` can be delayed by slow commands before it in its pipeline, or by a pause of the
//! process. If the value is known to be older, the key gets its first TTL however late that is. If
//! the value is newer or its origin is unknown, the command is canceled once it is too late or its
//! client has gone (`pipeline/rules.rs`).
//!
//! The stored state of a key does not name its writer, but has an *index* that grows with each
//! write. So a node remembers the indices of its own latest writes, for all connections together,
//! because clients reconnect and use pools. A write through another node or API changes the index,
//! even if it stores equal bytes, and the origin is then unknown.
//!
//! In two cases the value itself is taken to identify its origin, or the key would never get its
//! TTL: a counter that has only grown since this node wrote it, and a value that equals what a
//! write with an unknown outcome would have stored.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use kv::{ByteSize, Cache, Key};

const CACHE_BYTES: usize = 4 << 20;

/// The request that stored a value or removed its TTL. Increments keep a known origin, because a
/// counter's TTL is often left to the client that created it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Origin {
    pub connection: u64,
    /// When this node started the request. The value was not stored before then.
    pub started_at: Duration,
    /// Whether the latest write was an increment.
    pub is_counter: bool,
}

/// The connection that sent a request, and the time of sending.
#[derive(Clone, Debug)]
pub(crate) struct Sender {
    /// The origin assigned to any value that the request stores.
    pub origin: Origin,
    /// When the request counts as sent: when its burst of input was first seen, or when a pause
    /// that it waited through ended. Its own `started_at` is later if it was queued. Any request
    /// that started before `sent_at` is known to precede it.
    pub sent_at: Duration,
    pub origins: Arc<Origins>,
}

impl Sender {
    /// Whether this request is known to have been sent after `value`, the origin of a stored value.
    pub(crate) fn follows(&self, value: Option<Origin>) -> bool {
        value.is_some_and(|it| {
            it.connection == self.origin.connection || it.started_at < self.sent_at
        })
    }
}

#[derive(Debug)]
struct Entry {
    index: u64,
    origin: Origin,
    /// The value, if it is a counter.
    count: Option<i64>,
    /// The hash of the value, if its write had an unknown outcome.
    unconfirmed: Option<u64>,
}

impl Entry {
    fn new(index: u64, value: &[u8], origin: Origin) -> Entry {
        let count = origin.is_counter.then(|| count_of(value)).flatten();
        Entry { index, origin, count, unconfirmed: None }
    }

    /// Whether the key's current `index` and `value` stem from this entry's write. After later
    /// writes, they do only for a counter that has grown by at least 1 for each step of the index.
    fn explains(&self, index: u64, value: &[u8]) -> bool {
        let growth = || u64::try_from(count_of(value)?.checked_sub(self.count?)?).ok();
        match index.checked_sub(self.index) {
            Some(0) => self.unconfirmed.is_none_or(|it| it == hash(value)),
            Some(writes) => growth() >= Some(writes),
            None => false,
        }
    }
}

fn count_of(value: &[u8]) -> Option<i64> {
    str::from_utf8(value).ok()?.parse().ok()
}

fn hash(value: &[u8]) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(value)
}

impl ByteSize for Entry {
    fn size_bytes(&self) -> usize {
        0
    }
}

/// The origins of the latest values without a TTL that a node has written.
#[derive(Debug)]
pub(crate) struct Origins(Mutex<Entries>);

#[derive(Debug)]
struct Entries {
    done: Cache<Entry>,
    /// Later writes with an unknown outcome, which may have replaced the committed ones in `done`.
    unknown: Cache<Entry>,
}

impl Default for Origins {
    fn default() -> Origins {
        Origins(Mutex::new(Entries {
            done: Cache::new(CACHE_BYTES),
            unknown: Cache::new(CACHE_BYTES),
        }))
    }
}

impl Origins {
    pub fn get(&self, key: &Key, index: u64, value: &[u8]) -> Option<Origin> {
        let Entries { done, unknown } = &mut *self.lock();
        let find = |cache: &mut Cache<Entry>| {
            cache.get(key).filter(|it| it.explains(index, value)).map(|it| it.origin)
        };
        find(unknown).or_else(|| find(done))
    }

    pub fn on_done(&self, key: &Key, index: u64, value: &[u8], origin: Origin) {
        let mut entries = self.lock();
        entries.unknown.take(key);
        entries.done.insert(key.clone(), Entry::new(index, value, origin));
    }

    pub fn on_unknown(&self, key: &Key, index: u64, value: &[u8], origin: Origin) {
        let entry = Entry { unconfirmed: Some(hash(value)), ..Entry::new(index, value, origin) };
        self.lock().unknown.insert(key.clone(), entry);
    }

    /// Forgets a key's origin, because the key has received a TTL or was deleted.
    pub fn forget(&self, key: &Key) {
        let mut entries = self.lock();
        entries.done.take(key);
        entries.unknown.take(key);
    }

    fn lock(&self) -> MutexGuard<'_, Entries> {
        self.0.lock().expect("a panic ends the process")
    }
}
