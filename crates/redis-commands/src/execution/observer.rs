//! Reports a request's effect on its key to the sender, since the reply does not always show it.

use std::sync::{Arc, Mutex};

/// The effect of a request on its key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum KeyChange {
    Unchanged,
    Written,
    /// Written with this deadline, in milliseconds since 1970. The deadline may already have
    /// passed, because the node did not know the cluster's time yet.
    WrittenUntil(u64),
    Deleted,
}

impl KeyChange {
    /// Whether the request left the key deleted or expired, given that it arrived at `unix_ms`.
    pub fn is_deletion_at(self, unix_ms: u64) -> bool {
        match self {
            KeyChange::Unchanged | KeyChange::Written => false,
            KeyChange::WrittenUntil(deadline_ms) => deadline_ms <= unix_ms,
            KeyChange::Deleted => true,
        }
    }
}

/// Receives the [`KeyChange`] of one request. Clones share it.
#[derive(Clone, Default, Debug)]
pub struct Observer(Arc<Mutex<Option<KeyChange>>>);

impl Observer {
    /// The change that the request made. It is final when the request has its reply, unless that
    /// reply is [`WITHDRAWN`](crate::WITHDRAWN).
    pub fn get(&self) -> Option<KeyChange> {
        *self.0.lock().expect("a panic ends the process")
    }

    pub(crate) fn set(&self, change: Option<KeyChange>) {
        *self.0.lock().expect("a panic ends the process") = change;
    }
}
