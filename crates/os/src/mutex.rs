//! Locks a mutex without handling poisoning at each call site.

use std::sync::{Mutex, MutexGuard};

/// Locks a mutex that is never held across a wait. Panics if the mutex is poisoned.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("nothing panics while it holds the lock")
}
