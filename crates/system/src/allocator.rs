//! mimalloc as the global allocator.

use std::alloc::{GlobalAlloc, Layout};

use libmimalloc_sys::{
    mi_collect, mi_free, mi_malloc, mi_malloc_aligned, mi_realloc, mi_realloc_aligned, mi_zalloc,
    mi_zalloc_aligned,
};

/// Asks mimalloc for an alignment only if its blocks may lack it. The `mimalloc` crate always asks,
/// which takes three times the instructions.
pub struct Allocator;

/// Every block of mimalloc is aligned to a word.
fn is_word_aligned(layout: Layout) -> bool {
    layout.align() <= align_of::<usize>()
}

// SAFETY: mimalloc returns null or a block of the requested size. It has the requested alignment
// too, because that is passed on unless every block has it.
unsafe impl GlobalAlloc for Allocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: both take any size, and the alignment of a layout is a power of two.
        unsafe {
            match is_word_aligned(layout) {
                true => mi_malloc(layout.size()).cast(),
                false => mi_malloc_aligned(layout.size(), layout.align()).cast(),
            }
        }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: as in `alloc`.
        unsafe {
            match is_word_aligned(layout) {
                true => mi_zalloc(layout.size()).cast(),
                false => mi_zalloc_aligned(layout.size(), layout.align()).cast(),
            }
        }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        // SAFETY: the caller got the block from this allocator, with this layout.
        unsafe {
            match is_word_aligned(layout) {
                true => mi_realloc(block.cast(), size).cast(),
                false => mi_realloc_aligned(block.cast(), size, layout.align()).cast(),
            }
        }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, _: Layout) {
        // SAFETY: the caller got the block from this allocator, and no longer uses it.
        unsafe { mi_free(block.cast()) }
    }
}

/// Makes mimalloc return this thread's empty pages, and those that no thread owns, to the system.
///
/// Left alone, mimalloc does that only while a thread keeps allocating, so a node that rejects
/// writes would stay full.
pub fn release_freed_memory() {
    // SAFETY: any thread may call it at any time, and it frees no block that is in use.
    unsafe { mi_collect(true) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_block_has_its_alignment_and_keeps_its_contents() {
        let mut blocks = Vec::new();
        for align in (0..13).map(|shift| 1 << shift) {
            for size in (1..300).chain([1000, 5000, 70_000]) {
                let layout = Layout::from_size_align(size, align).unwrap();
                let grown = Layout::from_size_align(3 * size, align).unwrap();
                // SAFETY: the sizes are not zero, and only initialized bytes are read.
                unsafe {
                    let zeroed = Allocator.alloc_zeroed(layout);
                    assert_eq!((zeroed.addr() % align, *zeroed.add(size - 1)), (0, 0));
                    *zeroed = 7;
                    let moved = Allocator.realloc(zeroed, layout, grown.size());
                    assert_eq!(*moved, 7);
                    blocks.extend([(moved, grown), (Allocator.alloc(layout), layout)]);
                }
            }
        }
        for (block, layout) in blocks {
            assert_eq!(block.addr() % layout.align(), 0, "{layout:?}");
            // SAFETY: each block is freed once.
            unsafe { Allocator.dealloc(block, layout) };
        }
    }
}
