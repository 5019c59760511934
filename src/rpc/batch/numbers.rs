//! A bound on the numbers in a message, which is one on what it takes in memory.

use postcard::de_flavors::{Flavor, Slice};
use postcard::{Error, Result};

/// A list that claims more items gets its memory as they come.
const MAX_RESERVED_ITEMS: usize = 256;

/// The bytes of a message that may hold so many numbers. All that is neither a text
/// nor a value is one, lengths and kinds too. Three of them, a byte each, can be an
/// item that takes some hundred bytes in memory; a text or a value takes what it is.
pub struct Numbers<'de> {
    bytes: Slice<'de>,
    left: usize,
}

impl<'de> Numbers<'de> {
    pub fn new(bytes: &'de [u8], most: usize) -> Self {
        Numbers { bytes: Slice::new(bytes), left: most }
    }
}

impl<'de> Flavor<'de> for Numbers<'de> {
    type Remainder = &'de [u8];
    type Source = &'de [u8];

    #[inline]
    fn pop(&mut self) -> Result<u8> {
        let byte = self.bytes.pop()?;
        // The last byte of a number has no high bit.
        if byte < 0x80 {
            self.left = self.left.checked_sub(1).ok_or(Error::DeserializeBadEncoding)?;
        }
        Ok(byte)
    }

    #[inline]
    fn size_hint(&self) -> Option<usize> {
        self.bytes.size_hint().map(|bytes| bytes.min(MAX_RESERVED_ITEMS))
    }

    #[inline]
    fn try_take_n(&mut self, count: usize) -> Result<&'de [u8]> {
        self.bytes.try_take_n(count)
    }

    fn finalize(self) -> Result<&'de [u8]> {
        self.bytes.finalize()
    }
}
