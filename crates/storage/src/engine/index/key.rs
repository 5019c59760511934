//! `IndexKey`, the in-memory form of a key, which avoids an allocation for short keys.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::ops::Deref;

/// The bytes of a key. A short key is stored inline, because a search compares dozens of keys and
/// each heap allocation would cost a cache miss.
#[derive(Clone)]
pub enum IndexKey {
    /// An inline key. The bytes after `length` are zero.
    Short { length: u8, bytes: [u8; IndexKey::SHORT_BYTES] },
    /// A key on the heap. `head` repeats its first bytes, which decide most comparisons.
    Long { head: [u8; IndexKey::HEAD_BYTES], bytes: Box<[u8]> },
}

impl IndexKey {
    /// The length of the inline prefix. With the enum's tag, it fills two machine words.
    const HEAD_BYTES: usize = 15;
    /// The longest inline key that takes no more space than the `Long` variant.
    const SHORT_BYTES: usize = 30;

    /// The heap memory for a key of this length.
    pub fn heap_bytes(length: usize) -> usize {
        if length > Self::SHORT_BYTES { kv::packed::block_bytes(length) } else { 0 }
    }

    /// The first bytes as a number, padded with zeros.
    #[inline]
    fn head(&self) -> u128 {
        let mut number = [0; 16];
        number[..Self::HEAD_BYTES].copy_from_slice(match self {
            IndexKey::Short { bytes, .. } => &bytes[..Self::HEAD_BYTES],
            IndexKey::Long { head, .. } => head,
        });
        u128::from_be_bytes(number)
    }
}

impl From<&[u8]> for IndexKey {
    fn from(key: &[u8]) -> Self {
        let mut bytes = [0; IndexKey::SHORT_BYTES];
        match bytes.get_mut(..key.len()) {
            Some(begin) => begin.copy_from_slice(key),
            None => {
                return IndexKey::Long {
                    head: std::array::from_fn(|at| key[at]),
                    bytes: key.into(),
                };
            }
        }
        IndexKey::Short { length: key.len() as u8, bytes }
    }
}

impl Deref for IndexKey {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            IndexKey::Short { length, bytes } => &bytes[..usize::from(*length)],
            IndexKey::Long { bytes, .. } => bytes,
        }
    }
}

/// Lets ordered maps look up a key by a byte slice.
impl Borrow<[u8]> for IndexKey {
    fn borrow(&self) -> &[u8] {
        self
    }
}

impl Ord for IndexKey {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        // Most keys differ early, and comparing integers avoids a call to `memcmp`. The zero
        // padding keeps the order, because no byte of a longer key sorts below zero.
        self.head().cmp(&other.head()).then_with(|| (**self).cmp(&**other))
    }
}

impl PartialOrd for IndexKey {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for IndexKey {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl Eq for IndexKey {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_in_the_order_of_their_bytes() {
        let key = |length, fill, last| [vec![fill; length], vec![last]].concat();
        let ends = [(0, 0), (0, 1), (1, 0), (1, 255), (255, 1)];
        let keys: Vec<_> =
            (0..35).flat_map(|length| ends.map(|(fill, last)| key(length, fill, last))).collect();
        for one in &keys {
            for two in &keys {
                assert_eq!(IndexKey::from(&one[..]).cmp(&two[..].into()), one.cmp(two));
            }
        }
    }

    #[test]
    fn keys_of_all_lengths_are_what_they_were() {
        assert_eq!(size_of::<IndexKey>(), 32);
        let bytes: Vec<u8> = (0..40).collect();
        for length in 0..40 {
            let key = IndexKey::from(&bytes[..length]);
            assert_eq!(*key, bytes[..length]);
            assert!(key < IndexKey::from(&bytes[..length + 1]));
            assert_eq!(matches!(key, IndexKey::Long { .. }), length > IndexKey::SHORT_BYTES);
        }
    }
}
