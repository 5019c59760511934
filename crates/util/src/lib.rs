//! The mutex helper and the log throttle that several crates share. They are internal to gryadka.

mod lock;
mod throttle;

#[doc(hidden)]
pub use {lock::lock, throttle::Throttle};
