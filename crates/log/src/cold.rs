//! Reads that would wait for the disk. Threads that serve others give them up.

use std::cell::Cell;

thread_local! {
    /// Set within [`without_waiting`]: whether a read was given up.
    static HAS_MISSED: Cell<Option<bool>> = const { Cell::new(None) };
}

/// Runs reads that fail, without harm to their log, unless their bytes are in memory. Returns
/// `None` if one did. The disk is then already fetching what it lacked.
pub fn without_waiting<T>(read: impl FnOnce() -> T) -> Option<T> {
    let outer = HAS_MISSED.replace(Some(false));
    let result = read();
    (HAS_MISSED.replace(outer) == Some(false)).then_some(result)
}

/// Whether this thread gives up a read of bytes that are not in memory.
pub fn gives_up() -> bool {
    HAS_MISSED.set(HAS_MISSED.get().map(|_| true));
    has_given_up()
}

pub fn has_given_up() -> bool {
    HAS_MISSED.get() == Some(true)
}
