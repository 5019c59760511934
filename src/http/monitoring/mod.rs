//! Health checks (`health`, `probes`), metrics (`figures`) and debug output. Read `debug` first: it
//! builds the `NodeStatus` from which most metrics are read.

pub mod debug;
pub mod figures;
pub mod health;
pub mod probes;
mod redundancy;
