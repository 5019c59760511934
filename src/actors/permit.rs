//! The permission that admitted work carries with it.

use std::sync::Arc;

use tokio::sync::OwnedSemaphorePermit;

use super::admission_limit::BytesPermit;

/// Permission for a command or a listing to be in flight; it ends with its last clone.
#[derive(Clone)]
pub struct Permit(#[expect(dead_code, reason = "it is only held")] Arc<Held>);

struct Held {
    _count: OwnedSemaphorePermit,
    _bytes: Option<BytesPermit>,
}

impl Permit {
    pub(super) fn new(count: OwnedSemaphorePermit, bytes: Option<BytesPermit>) -> Self {
        Permit(Arc::new(Held { _count: count, _bytes: bytes }))
    }
}
