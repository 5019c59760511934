//! `RecordLocation`, the position of a record in the log.

/// Where a record is.
#[derive(Clone, Copy, Debug)]
pub struct RecordLocation {
    /// The number of the segment.
    pub segment: u32,
    /// The record's offset in the segment, in bytes.
    pub offset: u32,
    /// The record's length. If its value is stored as a reference, the value counts in full.
    pub bytes: u32,
    /// The oldest segment that may hold a put made since the key was last created; 0 if unknown.
    pub(super) since: u32,
}

impl RecordLocation {
    /// Stands for a key that did not exist when a view began. No real record has length 0.
    pub(super) const ABSENT: RecordLocation =
        RecordLocation { segment: 0, offset: 0, bytes: 0, since: 0 };

    pub fn new(segment: u32, offset: u32, bytes: u32) -> RecordLocation {
        RecordLocation { segment, offset, bytes, since: 0 }
    }

    pub(super) fn is_present(&self) -> bool {
        *self != RecordLocation::ABSENT
    }
}

impl PartialEq for RecordLocation {
    fn eq(&self, other: &RecordLocation) -> bool {
        (self.segment, self.offset, self.bytes) == (other.segment, other.offset, other.bytes)
    }
}
