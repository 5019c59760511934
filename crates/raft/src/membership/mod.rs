//! Bootstrapping a cluster, changing its members, and detecting stale copies of their data.
//!
//! Read `bootstrap/all_members.rs` first: it finds a starting replica's cluster. `stale_store.rs` then checks
//! that the store is current, and `changes.rs` carries out a `MemberChange` on the leader.

pub mod admission;
pub mod changes;
pub mod generations;
pub mod participation;
pub mod publication;
pub mod stale_store;
