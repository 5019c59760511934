//! Client connections: their limit, fair reading, and responses in flight.
//!
//! `Connections` enforces the limit, `Activity` holds one connection's state, and `ChunkedReader`
//! reads its socket. Read `connections.rs` first.

pub mod activity;
pub mod chunked_reads;
pub(crate) mod client_gone;
pub mod connections;
mod idle_state;
pub mod persistence;
mod pool;
pub mod read_scheduler;
pub mod sending;
