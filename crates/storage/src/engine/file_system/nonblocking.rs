//! Non-blocking reads, for threads that must not wait for the disk.

use std::cell::Cell;

thread_local! {
    /// Inside [`without_waiting`]: whether a read has missed the cache. `None` outside it.
    static HAS_MISSED: Cell<Option<bool>> = const { Cell::new(None) };
}

/// Runs `read` with non-blocking reads, which fail harmlessly if their bytes are not in memory.
/// Returns `None` if any read failed that way. The disk is then already fetching those bytes.
pub fn without_waiting<T>(read: impl FnOnce() -> T) -> Option<T> {
    let outer = HAS_MISSED.replace(Some(false));
    let result = read();
    (HAS_MISSED.replace(outer) == Some(false)).then_some(result)
}

/// Records a cache miss, and returns whether this thread must abandon the read.
pub fn gives_up() -> bool {
    HAS_MISSED.set(HAS_MISSED.get().map(|_| true));
    has_given_up()
}

pub fn has_given_up() -> bool {
    HAS_MISSED.get() == Some(true)
}
