//! The way from any thread that finds the store broken to whoever can repair it.

use std::sync::OnceLock;

static HANDLER: OnceLock<Box<dyn Fn(bool) + Send + Sync>> = OnceLock::new();

/// Sets who starts a repair. It is told whether the failure is certain to be damage, and returns
/// only if there is nothing that it can do.
pub(crate) fn on_damage(handler: impl Fn(bool) + Send + Sync + 'static) {
    let _ = HANDLER.set(Box::new(handler));
}

pub(crate) fn repair_if_damaged(is_certain: bool) {
    HANDLER.get().iter().for_each(|handler| handler(is_certain));
}
