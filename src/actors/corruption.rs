//! A hook through which any thread that finds the store broken can start self-repair.

use std::sync::OnceLock;

static HANDLER: OnceLock<Box<dyn Fn(bool) + Send + Sync>> = OnceLock::new();

/// Sets the handler that starts a repair. Its argument says whether the failure is certainly
/// corruption. The handler returns only if it cannot repair anything.
pub(crate) fn on_damage(handler: impl Fn(bool) + Send + Sync + 'static) {
    let _ = HANDLER.set(Box::new(handler));
}

pub(crate) fn repair_if_damaged(is_certain: bool) {
    HANDLER.get().iter().for_each(|handler| handler(is_certain));
}
