//! Bootstrapping a cluster, changing its members, and detecting stale copies of their data.
//!
//! Read `belonging.rs` first: it finds a starting replica's cluster. `announcing.rs` then checks
//! that the store is current, and `members.rs` carries out a `MemberChange` on the leader.

pub mod admission;
pub mod alone;
pub mod announcing;
pub mod belonging;
pub mod cluster_match;
pub mod discovery;
pub mod generations;
pub mod members;
pub mod participation;
pub mod publishing;
mod strangers;
