//! Health checks (`health`, `probes`), `metrics` and debug output. Read `debug` first: it
//! builds the `NodeStatus` from which most metrics are read.

pub mod debug;
pub mod health;
pub mod metrics;
pub mod probes;
mod redundancy;
