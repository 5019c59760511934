//! References: a value stored as a pointer to earlier bytes, plus the bytes around them.
//!
//! The earlier bytes are the *target*. They are always in the same segment, so they exist as long
//! as the reference, even if their own key is deleted. Cleaning the segment copies the whole value.
//!
//! | bytes | field |
//! |---|---|
//! | 0..4 | offset of the target in the segment |
//! | 4..8 | length of the target |
//! | 8..12 | CRC32C of the target |
//! | 12..16 | position of the target in the value |
//! | 16.. | the value without the target |

use std::ops::Range;

/// A value of which one part, the target, is stored elsewhere.
pub struct Reference {
    /// Where the target is in the segment.
    pub target: Range<u32>,
    /// The checksum of the target.
    pub sum: u32,
    position: u32,
    rest: Vec<u8>,
}

impl Reference {
    /// Creates a reference for `value`, whose range `part` is already in the segment at `offset`.
    pub fn new(value: &[u8], part: Range<usize>, offset: u32) -> Reference {
        Reference {
            target: offset..offset + part.len() as u32,
            position: part.start as u32,
            rest: [&value[..part.start], &value[part.end..]].concat(),
            sum: crc32c::crc32c(&value[part]),
        }
    }

    pub fn encode(&self) -> Vec<u8> {
        let fields = [self.target.start, self.target.len() as u32, self.sum, self.position];
        [fields.map(u32::to_le_bytes).as_flattened(), &self.rest].concat()
    }

    pub fn decode(bytes: &[u8]) -> Option<Reference> {
        let fields: &[[u8; 4]; 4] = bytes.as_chunks().0.first_chunk()?;
        let [offset, length, sum, position] = fields.map(u32::from_le_bytes);
        let rest = bytes[size_of_val(fields)..].to_vec();
        let target = offset..offset.checked_add(length)?;
        (position as usize <= rest.len()).then_some(Reference { target, sum, position, rest })
    }

    /// The length of the whole value.
    pub fn value_bytes(&self) -> usize {
        self.target.len() + self.rest.len()
    }

    /// Rebuilds the whole value from `target`, the bytes that the reference points to.
    pub fn resolve(&self, target: Vec<u8>) -> Vec<u8> {
        let (before, after) = self.rest.split_at(self.position as usize);
        if self.rest.is_empty() { target } else { [before, &target, after].concat() }
    }
}
