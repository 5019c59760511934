//! Founding a cluster, changing its members, and detecting stale copies of their data.

pub mod admission;
pub mod announcing;
pub mod belonging;
pub mod discovery;
pub mod generations;
#[doc(hidden)]
pub mod kinship;
pub mod members;
pub mod participation;
pub mod publishing;
mod strangers;
