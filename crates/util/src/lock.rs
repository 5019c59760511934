//! Locks that are held for a moment.

use std::sync::{Mutex, MutexGuard};

/// Locks what no thread holds while it waits.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("nothing panics while it holds the lock")
}
