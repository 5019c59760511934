//! Locates the large byte strings in an encoded value, so that the store can keep only one copy.

use std::convert::Infallible;
use std::ops::{Range, RangeInclusive};

use bytes::Bytes;
use postcard::ser_flavors::Flavor;
use serde::Serialize;

/// The lengths that are stored once. For shorter strings, the extra read costs more than is saved.
const SHARED_BYTES: RangeInclusive<usize> = 4 << 10..=256 << 10;

/// The large byte strings of a value, as slices of its encoding.
pub fn large_strings(value: &impl Serialize, encoded: &Bytes) -> Vec<Bytes> {
    if encoded.len() < *SHARED_BYTES.start() {
        return Vec::new();
    }
    // Start at position 1, after the encoding's version byte.
    let found = postcard::serialize_with_flavor(value, Locator { position: 1, found: Vec::new() });
    found.expect("it was encoded before").into_iter().map(|range| encoded.slice(range)).collect()
}

/// A postcard flavor that tracks positions in an encoding without storing its bytes.
struct Locator {
    position: usize,
    found: Vec<Range<usize>>,
}

impl Flavor for Locator {
    type Output = Vec<Range<usize>>;
    type PushError = Infallible;
    type FinalizeError = Infallible;

    fn try_push(&mut self, _: u8) -> Result<(), Infallible> {
        self.position += 1;
        Ok(())
    }

    fn try_extend(&mut self, bytes: &[u8]) -> Result<(), Infallible> {
        if SHARED_BYTES.contains(&bytes.len()) {
            self.found.push(self.position..self.position + bytes.len());
        }
        self.position += bytes.len();
        Ok(())
    }

    fn finalize(self) -> Result<Self::Output, Infallible> {
        Ok(self.found)
    }
}
