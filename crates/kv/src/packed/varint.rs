//! Integers of variable length (LEB128), as `postcard` encodes them.

/// Encodes a number, and passes each byte to `push`.
#[inline]
pub fn write_varint(mut number: u64, mut push: impl FnMut(u8)) {
    while number >= 0x80 {
        push(number as u8 | 0x80);
        number >>= 7;
    }
    push(number as u8);
}

/// Reads up to `N` numbers, and fills the rest with zeros. Returns `None` unless the bytes are
/// exactly the canonical encoding of those numbers.
#[inline]
pub fn read_varints<const N: usize>(bytes: &[u8]) -> Option<[u64; N]> {
    let mut numbers = [0; N];
    let mut count = 0;
    let mut shift = 0;
    for &byte in bytes {
        if (shift > 0 && byte == 0) || (shift == 63 && byte > 1) {
            return None;
        }
        *numbers.get_mut(count)? |= u64::from(byte & 0x7f) << shift;
        count += usize::from(byte < 0x80);
        shift = if byte < 0x80 { 0 } else { shift + 7 };
    }
    (shift == 0).then_some(numbers)
}
