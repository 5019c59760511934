//! Founding a cluster, changing its members, and detecting stale copies of their data.

pub mod admission;
pub mod announcing;
pub mod belonging;
pub mod cause;
pub mod condition;
pub mod doubt;
pub mod generations;
pub mod history;
pub mod members;
pub mod observations;
pub mod publishing;
pub mod readmitting;
pub mod repair;
pub mod sparing;
pub mod turns;
pub mod vetting;
