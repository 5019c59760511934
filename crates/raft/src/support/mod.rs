//! A deterministic runtime and small utilities. Read `runtime.rs` first: `Runtime` and the channel
//! in `watch.rs` make simulations reproducible. `Clock` times TTLs, and `levels.rs` has feature
//! levels.

pub mod clock;
pub mod levels;
pub mod recent;
pub mod runtime;
pub mod watch;
