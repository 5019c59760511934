//! Client connections: their limit, fair reading, and responses in flight.
//!
//! `Connections` enforces the limit, `Activity` holds one connection's state, and `Portions` reads
//! its socket. Read `connections.rs` first.

pub mod activity;
pub mod connections;
mod idleness;
pub mod persistence;
mod pool;
pub mod portions;
pub(crate) mod presence;
pub mod sending;
pub mod turns;
