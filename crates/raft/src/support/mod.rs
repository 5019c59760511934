//! A deterministic runtime and small synchronization utilities.

pub mod clock;
pub mod lock;
pub mod runtime;
pub mod told;
pub mod watch;
