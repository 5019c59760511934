//! Tracks the keys with large values: how long their phases (reads, prepares and accepts) take, and
//! whether a *rival*, another proposer, is writing them. A prepare aborts a rival's accept that is
//! still in transit, so `yielding.rs` uses this record to wait instead.

use std::time::Duration;

use kv::{ByteSize, Cache, Key};

use crate::ballot::Ballot;
use crate::proposer::event::Instant;

/// The size from which a value counts as large. It occupies a 1 Mbit/s link for 1/8 of a second.
const LARGE_BYTES: usize = 16 << 10;
const MEMORY_BYTES: usize = 4 << 20;
/// A prepare or accept that takes less than this is cheap to lose, so ordinary back-off suffices.
const SLOW_PHASE: Duration = Duration::from_millis(50);

/// The latest observations about a key with a large value.
#[derive(Clone, Copy, Debug, Default)]
pub struct LargeKey {
    /// How long this proposer's latest read, prepare or accept on the key took.
    pub phase_time: Duration,
    /// The highest ballot that is known to be promised.
    pub promise: Ballot,
    /// When a rival prepared the ballot `promise`; `None` once the rival's accept has arrived.
    pub rival_since: Option<Instant>,
    /// How many prepares have failed without a conflict since a quorum last sent the value.
    pub failed_prepares: u32,
}

impl LargeKey {
    /// Records that a quorum has replied to a phase, which took this long.
    pub fn note_quorum(&mut self, took: Duration) {
        self.phase_time = took;
        self.failed_prepares = 0;
    }

    /// A rival has prepared this ballot.
    pub fn note_rival(&mut self, now: Instant, ballot: Ballot) {
        if ballot > self.promise {
            self.promise = ballot;
            self.rival_since = Some(now);
        }
    }

    /// Records an accept that promises `next`. A rival with a lower ballot is no longer waited for.
    pub fn note_accept(&mut self, next: Ballot) {
        if next >= self.promise {
            self.promise = next;
            self.rival_since = None;
        }
    }
}

impl ByteSize for LargeKey {
    fn size_bytes(&self) -> usize {
        0
    }
}

/// The large keys that were used most recently.
#[derive(Clone)]
pub struct LargeKeys(Cache<LargeKey>);

impl LargeKeys {
    pub fn new() -> LargeKeys {
        LargeKeys(Cache::new(MEMORY_BYTES))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn contains(&self, key: &Key) -> bool {
        !self.0.is_empty() && self.0.contains(key)
    }

    /// Returns the key's record, if its value is large and its phases are slow.
    pub fn slow(&mut self, key: &Key) -> Option<LargeKey> {
        if self.0.is_empty() {
            return None;
        }
        self.0.get(key).copied().filter(|it| it.phase_time >= SLOW_PHASE)
    }

    /// Whether the key is large, and the replies to its prepares keep getting lost. The proposer
    /// then tests the links with a read, since another prepare would abort a rival's transfer in
    /// vain.
    pub fn needs_probe(&mut self, key: &Key) -> bool {
        !self.0.is_empty() && self.0.get(key).is_some_and(|it| it.failed_prepares >= 2)
    }

    /// Records that an acceptor has, or is about to get, a value of this size.
    pub fn note_value(&mut self, key: &Key, bytes: usize) {
        // Reserved keys never count as large, because several tasks share them for their calls.
        if bytes >= LARGE_BYTES && !key.is_reserved() && !self.contains(key) {
            self.0.insert(key.clone(), LargeKey::default());
        }
    }

    /// Records the size of the key's newest value, and forgets the key if that is small.
    pub fn note_newest(&mut self, key: &Key, bytes: usize) {
        self.note_value(key, bytes);
        if bytes < LARGE_BYTES && self.contains(key) {
            self.0.take(key);
        }
    }

    /// Updates the key's record, if its value is large.
    pub fn update(&mut self, key: &Key, change: impl FnOnce(&mut LargeKey)) {
        if !self.0.is_empty()
            && let Some(mut known) = self.0.take(key)
        {
            change(&mut known);
            self.0.insert(key.clone(), known);
        }
    }
}
