//! Client connections: their limit, fair reading, and responses in flight.

pub mod activity;
pub mod connections;
mod idleness;
pub mod persistence;
mod pool;
pub mod portions;
pub(crate) mod presence;
pub mod sending;
pub mod turns;
