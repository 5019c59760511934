//! A deterministic runtime and small synchronization utilities.

pub mod clock;
pub mod levels;
pub mod recent;
pub mod runtime;
pub mod watch;
