//! Editing and searching the arrays of which leaves are made.

use std::cmp::Ordering;
use std::ops::Range;

/// The size to which the allocator rounds a block. It has four size classes per power of two.
pub fn block_bytes(wanted_bytes: usize) -> usize {
    match wanted_bytes {
        0..=128 => wanted_bytes.next_multiple_of(16),
        // Large blocks are not rounded up, because their unused end is never touched.
        0x10000.. => wanted_bytes,
        _ => wanted_bytes.next_multiple_of(1 << (wanted_bytes.ilog2() - 2)),
    }
}

/// The memory that a vector's items take, including the allocator's rounding.
pub fn vector_bytes<T>(items: &Vec<T>) -> usize {
    block_bytes(items.capacity() * size_of::<T>())
}

/// The memory that one entry of a B-tree takes. Its nodes are between half and two thirds full.
pub const fn tree_entry_bytes<K, V>() -> usize {
    (size_of::<K>() + size_of::<V>()) * 2
}

/// Grows the capacity by about an eighth. Doubling it would leave a quarter of all memory unused.
pub fn reserve<T>(items: &mut Vec<T>, additional: usize) {
    if items.capacity() - items.len() < additional {
        items.reserve_exact(additional + (items.len() / 8).max(64 / size_of::<T>()));
    }
}

/// Frees the capacity that removals have left unused.
pub fn shrink<T: Copy>(items: &mut Vec<T>) {
    if items.capacity() > items.len() + items.len() / 2 + 128 / size_of::<T>() {
        // Copy instead of shrinking in place, where the allocator may keep the whole block.
        *items = items.to_vec();
    }
}

/// Resizes a range of bytes, moves what follows it, and returns the range for the caller to fill.
pub fn resize_range(bytes: &mut Vec<u8>, range: Range<usize>, length: usize) -> &mut [u8] {
    if length != range.len() {
        let old_total = bytes.len();
        let new_total = old_total - range.len() + length;
        reserve(bytes, new_total.saturating_sub(old_total));
        bytes.resize(old_total.max(new_total), 0);
        bytes.copy_within(range.end..old_total, range.start + length);
        bytes.truncate(new_total);
        shrink(bytes);
    }
    &mut bytes[range.start..][..length]
}

/// A binary search in `0..count`, with the result of [`slice::binary_search_by`].
#[inline]
pub fn search(count: usize, compare: impl Fn(usize) -> Ordering) -> Result<usize, usize> {
    let mut range = 0..count;
    while !range.is_empty() {
        let middle = range.start.midpoint(range.end);
        match compare(middle) {
            Ordering::Less => range.start = middle + 1,
            Ordering::Equal => return Ok(middle),
            Ordering::Greater => range.end = middle,
        }
    }
    Err(range.start)
}
