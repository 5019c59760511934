//! The permission that admitted work carries with it.

use std::sync::Arc;

use crate::limits::admission_limit::BytesPermit;
use crate::limits::clients::Grant;
use crate::limits::memory::Reservation;

/// Permission for a command or a listing to be in flight; it ends with its last clone.
#[derive(Clone)]
pub struct Permit(#[expect(dead_code, reason = "it is only held")] Arc<Held>);

struct Held {
    _count: Grant,
    _bytes: Option<BytesPermit>,
    _memory: Option<Reservation>,
}

impl Permit {
    pub(crate) fn new(count: Grant, bytes: Option<BytesPermit>) -> Self {
        Permit(Arc::new(Held { _count: count, _bytes: bytes, _memory: None }))
    }

    pub(crate) fn with_memory(count: Grant, memory: Reservation) -> Self {
        Permit(Arc::new(Held { _count: count, _bytes: None, _memory: Some(memory) }))
    }
}
