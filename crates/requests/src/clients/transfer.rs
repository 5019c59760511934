//! Notices connections that hold memory for long because they send or read slowly.

use std::sync::Arc;
use std::time::Instant;

use raft::lock;

use super::current::current_session;
use super::registry::Session;

/// A large request or response that waits only for the client, until it is dropped.
pub struct Transfer(Option<Arc<Session>>);

impl Transfer {
    pub fn begin() -> Transfer {
        let session = current_session();
        session.iter().for_each(|it| lock(&it.pace).begin(Instant::now()));
        Transfer(session)
    }

    pub fn advance(&self, bytes: usize) {
        self.0.iter().for_each(|it| lock(&it.pace).advance(Instant::now(), bytes));
    }
}

impl Drop for Transfer {
    fn drop(&mut self) {
        self.0.iter().for_each(|session| lock(&session.pace).end());
    }
}
