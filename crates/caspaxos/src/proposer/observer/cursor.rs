//! Cursors, from which directory watches resume. Changes to different keys have no common order, so
//! a cursor is a digest of the keys and versions that its client knows, the same on every node.

use std::sync::{Arc, OnceLock};

use kv::Key;
use kv::v2::Cursor;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::configuration::age::Age;
use crate::register::annotation::Version;

const BUCKETS: usize = 16;

/// Identifies a version of a key, ignoring refreshes; 0 if the key is absent.
pub fn fingerprint(key: &Key, version: &Version) -> u64 {
    let seed = xxh3_64_with_seed(key.as_str().as_bytes(), version.written_index());
    version.record.value.as_ref().map_or(0, |value| xxh3_64_with_seed(value, seed))
}

fn bucket(key: &Key) -> usize {
    (xxh3_64(key.as_str().as_bytes()) % BUCKETS as u64) as usize
}

/// A hash of a directory's live keys and their versions, which can be updated one key at a time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Digest {
    /// The sum of all fingerprints, and of a hash of the directory's name.
    pub sum: u64,
    /// One sum per hash bucket of keys. Comparing two digests' sums shows which keys may differ.
    buckets: [u32; BUCKETS],
}

impl Digest {
    pub fn empty(name: &str) -> Self {
        Digest { sum: xxh3_64(name.as_bytes()), buckets: [0; BUCKETS] }
    }

    /// Replaces the fingerprint of a key.
    pub(crate) fn replace(&mut self, key: &Key, old: u64, new: u64) {
        let (difference, bucket) = (new.wrapping_sub(old), &mut self.buckets[bucket(key)]);
        self.sum = self.sum.wrapping_add(difference);
        *bucket = bucket.wrapping_add(difference as u32);
    }

    pub(crate) fn may_differ_in(&self, other: &Digest, key: &Key) -> bool {
        self.buckets[bucket(key)] != other.buckets[bucket(key)]
    }

    /// Whether the digest belongs to the directory `name`, and its buckets add up to its sum.
    pub(crate) fn is_of(&self, name: &str) -> bool {
        let empty = Digest::empty(name).sum as u32;
        self.buckets.into_iter().fold(empty, u32::wrapping_add) == self.sum as u32
    }
}

/// The state of a directory as a client knows it.
#[derive(Debug)]
pub struct State {
    pub digest: Digest,
    /// A garbage collection number. The client has seen every delete that was collected up to it.
    pub age: Age,
    text: OnceLock<Cursor>,
}

impl State {
    pub fn new(digest: Digest, age: Age) -> Arc<State> {
        Arc::new(State { digest, age, text: OnceLock::new() })
    }

    pub(crate) fn cursor(&self) -> Cursor {
        let render = || {
            let buckets = self.digest.buckets.map(|sum| format!("{sum:x}")).join(".");
            let text = format!("{:x}.{:x}.{buckets}", self.age.0, self.digest.sum);
            Cursor::new(&text).expect("it is short and consists of digits and dots")
        };
        self.text.get_or_init(render).clone()
    }

    pub(crate) fn parse(cursor: &Cursor) -> Option<Arc<State>> {
        let mut numbers = cursor.as_str().split('.').map(|it| u64::from_str_radix(it, 16).ok());
        let (age, sum) = (Age(numbers.next()??), numbers.next()??);
        let buckets: Vec<u32> = numbers.map(|sum| sum?.try_into().ok()).collect::<Option<_>>()?;
        Some(State::new(Digest { sum, buckets: buckets.try_into().ok()? }, age))
    }
}
