//! Finds the records that count in a sealed segment, by going through the index.

use crate::index::Place;
use crate::key::IndexKey;
use crate::shared::Shared;

/// How many keys of the index are passed at once: all others wait for that.
const MAX_KEYS: u32 = 8_000;

/// The space and key of a record, and where it is.
pub type Put = (u32, IndexKey, Place);

/// How far a search has come. Nothing is written to the segment any more, so none of its
/// records can turn up in a part of the index that was passed.
pub struct Search {
    pub segment: u32,
    /// The space and key at which it goes on.
    next: Option<(u32, IndexKey)>,
}

impl Search {
    pub fn new(segment: u32) -> Search {
        Search { segment, next: Some((0, IndexKey::from(&[][..]))) }
    }

    pub fn is_over(&self) -> bool {
        self.next.is_none()
    }

    /// What the next part of the index has of the segment, in the order of spaces and keys.
    pub fn advance(&mut self, log: &Shared) -> Vec<Put> {
        let state = log.lock();
        let from = self.next.take().filter(|_| state.index.live_bytes_in(self.segment) > 0);
        let Some((space, key)) = from else { return Vec::new() };
        // The small segments of tests take several steps too.
        let most = MAX_KEYS.min(1 + (log.segment_bytes >> 10)) as usize;
        let mut all = state.index.all_from(space, &key);
        let found = all.by_ref().take(most).filter(|(.., place)| place.segment == self.segment);
        let found = found.map(|(space, key, place)| (space, key.into(), place)).collect();
        self.next = all.next().map(|(space, key, _)| (space, key.into()));
        found
    }
}
