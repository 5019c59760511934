//! The on-disk format of a *record*, which encodes one `Change`. The storage engine writes records
//! back to back in a *frame* (one synced write), within a *segment* (one of its data files). A
//! *space* is one of the store's ordered maps. A *reference* replaces a value that repeats earlier
//! bytes of the same segment.
//!
//! | bytes | field |
//! |---|---|
//! | 0..4 | sum: CRC32C of the segment's number, the offset in it, and the rest |
//! | 4 | kind: put 1, remove 2, remove before 3, drop 4, put whose value is a [`Reference`] 5 |
//! | 5..9 | space |
//! | 9..11 | bytes of the key |
//! | 11..15 | bytes of the value |
//! | 15.. | key, then value |
//!
//! The checksum is for reads, which examine only one record of a frame. It covers the record's
//! position, so a misplaced record fails the check.

use crate::engine::format::reference::Reference;

/// The kind of a put whose value is a [`Reference`].
const REFERRING: u8 = 5;

/// The bytes of a record besides its key and value.
pub const RECORD_BYTES: usize = 15;

/// One change of the store.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Change<'a> {
    /// Sets the value of a key.
    Put {
        /// The map that holds the key.
        space: u32,
        /// At most 65,535 bytes.
        key: &'a [u8],
        /// The new value.
        value: &'a [u8],
    },
    /// Removes a key, whether it is there or not.
    Remove {
        /// The map that holds the key.
        space: u32,
        /// At most 65,535 bytes.
        key: &'a [u8],
    },
    /// Removes all keys of a space that are less than this one.
    RemoveBefore {
        /// The map that holds the keys.
        space: u32,
        /// The smallest key that is kept.
        key: &'a [u8],
    },
    /// Removes all keys of a space.
    Drop {
        /// The map that becomes empty.
        space: u32,
    },
}

impl<'a> Change<'a> {
    fn parts(&self) -> (u8, u32, &'a [u8], &'a [u8]) {
        match *self {
            Change::Put { space, key, value } => (1, space, key, value),
            Change::Remove { space, key } => (2, space, key, &[]),
            Change::RemoveBefore { space, key } => (3, space, key, &[]),
            Change::Drop { space } => (4, space, &[], &[]),
        }
    }

    /// The size of the change's record in the log, including its header.
    pub fn size_bytes(&self) -> usize {
        let (_, _, key, value) = self.parts();
        RECORD_BYTES + key.len() + value.len()
    }

    /// Appends the change to `to`, encoded as the record at this offset of a segment.
    ///
    /// # Panics
    ///
    /// When the key is longer than 65,535 bytes or the value than 4 GiB.
    pub(crate) fn write(&self, to: &mut Vec<u8>, segment: u32, offset: u32) {
        Self::write_parts(self.parts(), to, segment, offset);
    }

    /// Writes a put with a reference in place of its value.
    pub(crate) fn write_referring(
        &self,
        reference: &Reference,
        to: &mut Vec<u8>,
        segment: u32,
        offset: u32,
    ) {
        let (_, space, key, _) = self.parts();
        Self::write_parts((REFERRING, space, key, &reference.encode()), to, segment, offset);
    }

    /// Encodes a removal for an index file (a segment's summary), with `note` as its value. `read`
    /// ignores the note. The position in the checksum is segment 0, offset 0.
    pub(crate) fn write_noted(&self, note: &[u8], to: &mut Vec<u8>) {
        let (kind, space, key, _) = self.parts();
        Self::write_parts((kind, space, key, note), to, 0, 0);
    }

    fn write_parts(parts: (u8, u32, &[u8], &[u8]), to: &mut Vec<u8>, segment: u32, offset: u32) {
        let (kind, space, key, value) = parts;
        let key_bytes = u16::try_from(key.len()).expect("a key has at most 65,535 bytes");
        let value_bytes = u32::try_from(value.len()).expect("a value has less than 4 GiB");
        let begin = to.len();
        to.extend_from_slice(&[0; 4]);
        to.push(kind);
        to.extend_from_slice(&space.to_le_bytes());
        to.extend_from_slice(&key_bytes.to_le_bytes());
        to.extend_from_slice(&value_bytes.to_le_bytes());
        to.extend_from_slice(key);
        to.extend_from_slice(value);
        let sum = sum(&to[begin + 4..], segment, offset);
        to[begin..begin + 4].copy_from_slice(&sum.to_le_bytes());
    }

    /// Parses the first record without verifying its checksum, and returns it with its length.
    /// Returns `None` if it is incomplete or of an unknown kind. A reference is left encoded.
    pub(crate) fn read(bytes: &'a [u8]) -> Option<(Change<'a>, usize)> {
        let (head, rest) = bytes.split_at_checked(RECORD_BYTES)?;
        let space = u32::from_le_bytes(head[5..9].try_into().ok()?);
        let key_bytes = u16::from_le_bytes(head[9..11].try_into().ok()?).into();
        let value_bytes = u32::from_le_bytes(head[11..15].try_into().ok()?) as usize;
        let (key, rest) = rest.split_at_checked(key_bytes)?;
        let (value, _) = rest.split_at_checked(value_bytes)?;
        let change = match head[4] {
            1 | REFERRING => Change::Put { space, key, value },
            2 => Change::Remove { space, key },
            3 => Change::RemoveBefore { space, key },
            4 => Change::Drop { space },
            _ => return None,
        };
        Some((change, RECORD_BYTES + key_bytes + value_bytes))
    }
}

/// The value of a put as it is stored.
pub(crate) enum Stored<'a> {
    Inline(&'a [u8]),
    Referring(Reference),
}

impl<'a> Stored<'a> {
    /// Reads the key and the value of the first record of some bytes. `None` unless it is a whole
    /// put.
    pub fn read(bytes: &'a [u8]) -> Option<(&'a [u8], Stored<'a>)> {
        let (Change::Put { key, value, .. }, _) = Change::read(bytes)? else { return None };
        match bytes[4] {
            REFERRING => Some((key, Stored::Referring(Reference::decode(value)?))),
            _ => Some((key, Stored::Inline(value))),
        }
    }
}

/// The length of the record that begins with these bytes.
pub(crate) fn length(bytes: &[u8]) -> Option<usize> {
    let key_bytes = u16::from_le_bytes(bytes.get(9..11)?.try_into().ok()?);
    let value_bytes = u32::from_le_bytes(bytes.get(11..15)?.try_into().ok()?);
    Some(RECORD_BYTES + usize::from(key_bytes) + value_bytes as usize)
}

/// Whether these bytes are the record that was written at an offset of a segment.
pub(crate) fn is_intact(bytes: &[u8], segment: u32, offset: u32) -> bool {
    let parts = bytes.split_at_checked(4);
    parts.is_some_and(|(written, rest)| sum(rest, segment, offset).to_le_bytes() == written)
}

fn sum(rest: &[u8], segment: u32, offset: u32) -> u32 {
    let place = (u64::from(segment) << 32 | u64::from(offset)).to_le_bytes();
    crc32c::crc32c_append(crc32c::crc32c(&place), rest)
}

/// Visits each record in a frame's body, with its offset, its length with any reference resolved,
/// and its change. Returns false if the body is malformed.
pub(crate) fn for_each<'a>(
    body: &'a [u8],
    mut visit: impl FnMut(usize, usize, Change<'a>),
) -> bool {
    let mut at = 0;
    while at < body.len() {
        let Some((change, length)) = Change::read(&body[at..]) else { return false };
        let resolved = match change {
            Change::Put { value, .. } if body[at + 4] == REFERRING => {
                let Some(reference) = Reference::decode(value) else { return false };
                length - value.len() + reference.value_bytes()
            }
            _ => length,
        };
        visit(at, resolved, change);
        at += length;
    }
    true
}
