//! A deterministic runtime and small utilities. Read `runtime.rs` first: it and `watch.rs` make
//! simulations reproducible. `Clock` times TTLs.

pub mod clock;
pub mod gathering;
pub mod recent;
pub mod runtime;
pub mod watch;
