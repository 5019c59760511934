//! Ranges of keys, in etcd's notation.

use bytes::Bytes;

/// One key, or a half-open range of keys.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyRange {
    /// The first key.
    pub key: Bytes,
    /// The exclusive end. Empty selects `key` alone; one zero byte leaves the range open.
    pub end: Bytes,
}

const OPEN: &[u8] = b"\0";

impl KeyRange {
    /// The range that a request's `key` and `range_end` describe.
    pub fn new(key: Bytes, end: Bytes) -> Self {
        KeyRange { key, end }
    }

    /// All keys.
    pub fn all() -> Self {
        KeyRange::new(OPEN.into(), OPEN.into())
    }

    /// Whether `key` lies within the range.
    pub fn contains(&self, key: &[u8]) -> bool {
        self.span().contains(key)
    }

    pub(crate) fn span(&self) -> Span<'_> {
        Span::new(&self.key, &self.end)
    }
}

/// A borrowed [`KeyRange`].
#[derive(Clone, Copy)]
pub struct Span<'a> {
    pub key: &'a [u8],
    pub end: &'a [u8],
}

impl<'a> Span<'a> {
    pub(crate) const ALL: Span<'static> = Span { key: OPEN, end: OPEN };

    pub fn new(key: &'a [u8], end: &'a [u8]) -> Self {
        Span { key, end }
    }

    pub fn contains(self, key: &[u8]) -> bool {
        match self.end {
            [] => key == self.key,
            _ => self.key <= key && self.reaches(key),
        }
    }

    /// Whether `key` is below the range's end, ignoring its start. Not for single-key spans.
    pub(crate) fn reaches(self, key: &[u8]) -> bool {
        self.end == OPEN || key < self.end
    }
}
