//! Health checks, metrics and debug output.

pub mod debug;
pub mod figures;
pub mod health;
pub mod probes;
mod redundancy;
