//! Changing the members of a cluster, and detecting stale copies of their data.
//!
//! `stale_store.rs` checks that a starting replica's store is current, and `changes.rs` carries out
//! a `MemberChange` on the leader.

pub mod changes;
pub mod participation;
pub mod publication;
pub mod stale_store;
