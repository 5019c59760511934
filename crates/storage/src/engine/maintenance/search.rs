//! Finds the live records of a sealed (no longer written) segment. If the list of the segment's
//! puts is known, each put is looked up in the index. Otherwise the whole index is scanned.

use crate::engine::append::Shared;
use crate::engine::index::{Put, SearchPosition};

/// How many index keys are examined under one lock, which blocks writers.
const MAX_KEYS: u32 = 8_000;
/// Limits a step's total key size, because the keys that are found are copied.
const MAX_KEY_BYTES: usize = 512 << 10;
/// One lookup takes as long as iterating over this many keys.
const KEYS_PER_LOOKUP: usize = 16;

/// The progress of a search. The segment is sealed, so none of its records can appear in a part of
/// the index that was already searched.
pub struct Search {
    pub segment: u32,
    rest: Option<Rest>,
}

/// What remains to be searched.
enum Rest {
    /// The part of the in-memory index that begins at this keyspace and position.
    Index((u32, SearchPosition)),
    /// The segment's known puts that remain to be checked for liveness.
    Puts(std::vec::IntoIter<Put>),
}

impl Search {
    /// Starts a search. `puts`, if given, must include all of the segment's live puts.
    pub fn new(segment: u32, puts: Option<Vec<Put>>) -> Search {
        let rest = match puts {
            Some(puts) => Rest::Puts(puts.into_iter()),
            None => Rest::Index((0, SearchPosition::START)),
        };
        Search { segment, rest: Some(rest) }
    }

    pub fn is_over(&self) -> bool {
        self.rest.is_none()
    }

    /// The next live records, which may be none.
    pub fn advance(&mut self, log: &Shared) -> Vec<Put> {
        // Hold the state lock too, so that a commit blocks there. If the commit waited for the key
        // index's lock instead, readers would queue behind it.
        let _state = log.lock();
        let index = &log.readable().index;
        // Scale the step with the segment size, so that tests' small segments take several steps.
        let most = MAX_KEYS.min(1 + (log.segment_bytes >> 10)) as usize;
        let most = most.min(2 + index.keys_within(MAX_KEY_BYTES));
        match self.rest.take().filter(|_| index.live_bytes_in(self.segment) > 0) {
            None => Vec::new(),
            Some(Rest::Index(from)) => {
                let mut found = Vec::new();
                self.rest = index.search(self.segment, from, most, &mut found).map(Rest::Index);
                found
            }
            Some(Rest::Puts(mut puts)) => {
                let next = puts.by_ref().take(2 + most / KEYS_PER_LOOKUP);
                let found = next.filter(|put| index.is_live(put)).collect();
                self.rest = (puts.len() > 0).then_some(Rest::Puts(puts));
                found
            }
        }
    }
}
