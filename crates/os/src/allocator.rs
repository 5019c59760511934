//! The allocator of the programs. Libraries such as `client` build without it.
//!
//! The programs turn transparent huge pages off for their own process, which would otherwise keep
//! the memory of a burst.

pub use mimalloc::MiMalloc as Allocator;

/// Makes mimalloc return this thread's empty pages, and those that no thread owns, to the system.
///
/// Left alone, mimalloc does that only while a thread keeps allocating, so a node that rejects
/// writes would stay full.
pub fn release_freed_memory() {
    // SAFETY: any thread may call it at any time, and it frees no block that is in use.
    unsafe { libmimalloc_sys::mi_collect(true) }
}
