//! Limits how many integers a message may contain, which bounds its size in memory once decoded.

use std::convert::Infallible;

use postcard::de_flavors::{Flavor, Slice, UnexpectedEnd};

/// The most list items to allocate in advance. A longer list grows as its items are decoded.
const MAX_RESERVED_ITEMS: usize = 256;

#[derive(Debug, thiserror::Error)]
pub enum InputError {
    #[error(transparent)]
    End(#[from] UnexpectedEnd),
    #[error("the message has too many integers")]
    TooManyIntegers,
}

/// A postcard input that fails after `left` more integers, counting lengths and enum tags. Three
/// one-byte integers can decode to an item of hundreds of bytes. Strings and byte values are not
/// counted, because they take no more memory than their encoded size.
pub struct IntegerLimit<'de> {
    bytes: Slice<'de>,
    left: usize,
}

impl<'de> IntegerLimit<'de> {
    pub fn new(bytes: &'de [u8], most: usize) -> Self {
        IntegerLimit { bytes: Slice::new(bytes), left: most }
    }
}

impl<'de> Flavor<'de> for IntegerLimit<'de> {
    type Remainder = &'de [u8];
    type PopError = InputError;
    type FinalizeError = Infallible;

    #[inline]
    fn pop(&mut self) -> Result<u8, InputError> {
        let byte = self.bytes.pop()?;
        // Count each varint at its last byte, which is the one without the high bit.
        if byte < 0x80 {
            self.left = self.left.checked_sub(1).ok_or(InputError::TooManyIntegers)?;
        }
        Ok(byte)
    }

    #[inline]
    fn size_hint(&self) -> Option<usize> {
        self.bytes.size_hint().map(|bytes| bytes.min(MAX_RESERVED_ITEMS))
    }

    #[inline]
    fn try_take_n(&mut self, count: usize) -> Result<&'de [u8], InputError> {
        Ok(self.bytes.try_take_n(count)?)
    }

    fn finalize(self) -> Result<&'de [u8], Infallible> {
        self.bytes.finalize()
    }
}
