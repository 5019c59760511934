//! Founding a cluster, changing its members, and detecting stale copies of their data.

pub mod admission;
pub mod announcing;
pub mod belonging;
pub mod doubt;
pub mod fence;
pub mod generations;
pub mod members;
pub mod readmitting;
pub mod repair;
pub mod sparing;
