//! Upper bounds on the sizes of messages, by which the links fill their batches. A message is
//! serialized into a counter instead of a buffer.

use std::convert::Infallible;

use postcard::ser_flavors::Flavor;
use serde::Serialize;

use super::{Call, Reply};
use crate::format::Formatted;
use crate::types::Entry;

/// Estimates the size of a message, both in a batch and in memory. It counts the length of strings
/// and values, plus a fixed amount per number, since a small number may decode into a larger item.
struct Size(usize);

const NUMBER_BYTES: usize = 16;

impl Flavor for Size {
    type Output = usize;
    type PushError = Infallible;
    type FinalizeError = Infallible;

    fn try_push(&mut self, byte: u8) -> Result<(), Infallible> {
        // A number ends with its only byte that lacks the high bit.
        self.0 += if byte < 0x80 { 1 + NUMBER_BYTES } else { 1 };
        Ok(())
    }

    fn try_extend(&mut self, bytes: &[u8]) -> Result<(), Infallible> {
        self.0 += NUMBER_BYTES + bytes.len();
        Ok(())
    }

    fn finalize(self) -> Result<usize, Infallible> {
        Ok(self.0)
    }
}

fn size_bytes(message: &impl Serialize) -> usize {
    let size = postcard::serialize_with_flavor(message, Size(0));
    size.expect("messages have no parts that cannot be written")
}

/// An upper bound on the size of an entry in a message, in bytes.
pub fn entry_bytes(entry: &Entry) -> usize {
    size_bytes(&Formatted(entry))
}

impl Call {
    /// An upper bound on the size of the call in a batch, in bytes.
    pub fn size_bytes(&self) -> usize {
        size_bytes(self)
    }
}

impl Reply {
    /// An upper bound on the size of the reply in a batch, in bytes.
    pub fn size_bytes(&self) -> usize {
        size_bytes(self)
    }
}
