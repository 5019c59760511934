//! The helpers for mutexes, logs and tasks that several crates share. They are internal to gryadka.

mod background;
mod lock;
mod throttle;

#[doc(hidden)]
pub use {background::spawn_background, lock::lock, throttle::Throttle};
