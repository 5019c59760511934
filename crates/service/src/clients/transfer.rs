//! Notices connections that hold memory for long because they send or read slowly.

use std::sync::Arc;
use std::time::Instant;

use os::lock;

use super::current::current_session;
use super::registry::Session;

/// A guard that tracks the speed of a large request or response while it waits only for the client.
pub struct Transfer {
    session: Option<Arc<Session>>,
    pinned_bytes: u64,
}

impl Transfer {
    /// Begins a transfer during which only closing the connection can free any of its memory.
    pub fn begin() -> Transfer {
        Transfer::pinning(u32::MAX as usize)
    }

    pub(crate) fn pinning(bytes: usize) -> Transfer {
        let mut transfer = Transfer { session: current_session(), pinned_bytes: 0 };
        transfer.session.iter().for_each(|it| lock(&it.pace).begin(Instant::now()));
        transfer.pin(bytes);
        transfer
    }

    /// Sets the pinned memory: the bytes that only closing the connection can free.
    pub(crate) fn pin(&mut self, bytes: usize) {
        let before = std::mem::replace(&mut self.pinned_bytes, bytes as u64);
        if let Some(session) = &self.session {
            let mut pace = lock(&session.pace);
            pace.pinned_bytes = pace.pinned_bytes - before + self.pinned_bytes;
        }
    }

    pub fn advance(&self, bytes: usize) {
        self.session.iter().for_each(|it| lock(&it.pace).advance(Instant::now(), bytes));
    }
}

impl Drop for Transfer {
    fn drop(&mut self) {
        self.pin(0);
        self.session.iter().for_each(|session| lock(&session.pace).end());
    }
}
