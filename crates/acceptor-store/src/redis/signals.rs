//! Keeps signals from interrupting calls to Redis.
//!
//! The kernel does not restart a read that has a timeout, and the Redis client cannot resume one,
//! so a signal would fail the whole batch. SIGSTOP cannot be blocked, so it can still fail one.

use nix::sys::signal::{SigSet, SigmaskHow};

/// Blocks all signals on this thread until it is dropped. They go to other threads, or wait.
pub struct BlockedSignals {
    previous: Option<SigSet>,
}

impl BlockedSignals {
    pub fn new() -> BlockedSignals {
        BlockedSignals { previous: SigSet::all().thread_swap_mask(SigmaskHow::SIG_BLOCK).ok() }
    }
}

impl Drop for BlockedSignals {
    fn drop(&mut self) {
        // Restore the signal mask. That fails only for invalid arguments.
        let _ = self.previous.map(|previous| previous.thread_set_mask());
    }
}
