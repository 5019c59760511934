//! The permission that admitted work carries with it.

use std::sync::{Arc, OnceLock};

use crate::clients::Grant;
use crate::limits::admission_limit::BytesPermit;
use crate::limits::quota_users::InFlight;
use crate::memory::Reservation;

/// Permission for a command or a listing to be in flight; it ends with its last clone.
#[derive(Clone)]
pub struct Permit(Arc<Held>);

struct Held {
    _count: Grant,
    _bytes: Option<BytesPermit>,
    _memory: Option<Reservation>,
    quota: OnceLock<InFlight>,
}

impl Permit {
    pub(crate) fn new(count: Grant, bytes: Option<BytesPermit>) -> Self {
        Permit(Arc::new(Held {
            _count: count,
            _bytes: bytes,
            _memory: None,
            quota: OnceLock::new(),
        }))
    }

    pub(crate) fn with_memory(count: Grant, memory: Reservation) -> Self {
        Permit(Arc::new(Held {
            _count: count,
            _bytes: None,
            _memory: Some(memory),
            quota: OnceLock::new(),
        }))
    }

    /// Keeps a write counted against the quota while it runs, even if its client leaves.
    pub(crate) fn hold(&self, write: InFlight) {
        self.0.quota.get_or_init(|| write);
    }
}
