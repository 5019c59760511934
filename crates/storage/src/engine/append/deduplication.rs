//! Finds puts that repeat recently written bytes, so that they can be stored as references.
//!
//! A writer *offers* the parts of its values that it expects to write again, as when a value goes
//! first into the Raft log and then into the applied state. For each commit, `Log::append` calls
//! `take_matches` before it writes, and `add` afterwards. A reference can point only into its own
//! *segment* (one of the store's append-only files).
//!
//! Matches are compared byte by byte, so a wrong expectation costs time but never changes a value.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::engine::format::record::Change;
use crate::engine::format::reference::Reference;
use crate::engine::index::RecordLocation;

/// Shorter parts are not worth a reference.
const MIN_PART_BYTES: usize = 64;
/// The largest difference in length between an offered part and a value that matches it.
const MAX_REST_BYTES: usize = 1024;
/// How many offers are remembered, and their total size.
const MAX_OFFERS: usize = 256;
const MAX_OFFERED_BYTES: usize = 16 << 20;
/// Limits on the search for one value: the offsets tried, and the full comparisons among them.
const MAX_POSITIONS: usize = 16 << 10;
const MAX_COMPARISONS: usize = 16;

/// A put that can be stored as a reference if it lands in `segment`.
pub struct Match {
    /// The put's index among the changes of its commit.
    pub change: usize,
    pub segment: u32,
    pub reference: Reference,
}

/// The offered byte strings of one segment with their offsets, oldest first. Each is referenced at
/// most once, so the live data, with references resolved, is at most twice the segment's size.
#[derive(Default)]
pub struct RecentValues {
    segment: u32,
    parts: VecDeque<(Bytes, u32)>,
    size_bytes: usize,
}

impl RecentValues {
    /// Remembers those `parts` that are slices of the value which was written at `place`.
    pub fn add(&mut self, change: &Change<'_>, place: RecordLocation, parts: &[Bytes]) {
        if place.segment != self.segment {
            *self = RecentValues { segment: place.segment, ..RecentValues::default() };
        }
        let Change::Put { value, .. } = change else { return };
        for part in parts.iter().filter(|part| part.len() >= MIN_PART_BYTES) {
            let Some(position) = slice_position(value, part) else { continue };
            // The value is the last field of its record, so count back from the record's end.
            let offset = place.offset + place.bytes - (value.len() - position) as u32;
            self.parts.push_back((part.clone(), offset));
            self.size_bytes += part.len();
            while self.parts.len() > MAX_OFFERS || self.size_bytes > MAX_OFFERED_BYTES {
                self.remove(0);
            }
        }
    }

    /// Finds, in order, the puts whose value contains an offered part or is nearly all of one.
    /// Skips values that contain one of `new_parts`, since later references need them in full.
    pub fn take_matches(&mut self, changes: &[Change<'_>], new_parts: &[Bytes]) -> Vec<Match> {
        let mut matches = Vec::new();
        let Some(shortest) = self.parts.iter().map(|(part, _)| part.len()).min() else {
            return matches;
        };
        for (change, put) in changes.iter().enumerate() {
            if let Change::Put { value, .. } = put
                && value.len() >= shortest.saturating_sub(MAX_REST_BYTES).max(MIN_PART_BYTES)
                && new_parts.iter().all(|part| slice_position(value, part).is_none())
                && let Some((number, position)) = self.find(value)
            {
                let (part, offset) = self.remove(number);
                let reference = match value.len() >= part.len() {
                    true => Reference::new(value, position..position + part.len(), offset),
                    false => Reference::new(value, 0..value.len(), offset + position as u32),
                };
                matches.push(Match { change, segment: self.segment, reference });
            }
        }
        matches
    }

    /// Returns the index of a part that matches `value`, and the offset of the shorter of the two
    /// in the longer. Newer parts are tried first, as an old part remains only if nothing used it.
    fn find(&self, value: &[u8]) -> Option<(usize, usize)> {
        let candidates = self.parts.iter().enumerate().rev().flat_map(|(number, (part, _))| {
            let (long, short) =
                if value.len() >= part.len() { (value, &part[..]) } else { (&part[..], value) };
            let windows = long.windows(short.len()).enumerate();
            let count = if windows.len() <= MAX_REST_BYTES { windows.len() } else { 0 };
            windows.take(count).map(move |(position, window)| ((number, position), short, window))
        });
        // Compare both ends first, which rejects most candidates cheaply.
        let likely = candidates.take(MAX_POSITIONS).filter(|(_, short, window)| {
            short.first_chunk::<32>() == window.first_chunk()
                && short.last_chunk::<32>() == window.last_chunk()
        });
        likely.take(MAX_COMPARISONS).find_map(|(at, short, window)| (short == window).then_some(at))
    }

    fn remove(&mut self, number: usize) -> (Bytes, u32) {
        let (part, offset) = self.parts.remove(number).expect("the part exists");
        self.size_bytes -= part.len();
        (part, offset)
    }
}

/// Where `part` begins in `whole`, if it is a slice of the same memory.
fn slice_position(whole: &[u8], part: &[u8]) -> Option<usize> {
    let position = part.as_ptr().addr().checked_sub(whole.as_ptr().addr())?;
    (position + part.len() <= whole.len()).then_some(position)
}
