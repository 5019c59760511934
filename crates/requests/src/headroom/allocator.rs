//! Returns freed memory to the system.

/// Has mimalloc return the empty pages of this thread, and those that no thread owns.
///
/// Left alone, mimalloc does that only while a thread keeps allocating, so a node that rejects
/// writes would stay full. Calling `mi_collect` needs unsafe code, but mimalloc does the same work
/// before it reports that an allocation has failed. So this asks for more than any address space
/// holds, which takes a few microseconds. The process tests in `full_memory` depend on the effect.
pub fn release_freed_memory() {
    let mut impossible = Vec::<u8>::new();
    let _ = impossible.try_reserve_exact(usize::MAX / 4);
    std::hint::black_box(&mut impossible);
}
