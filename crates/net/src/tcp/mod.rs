//! Outgoing TCP connections: their address, their timeout for connecting, and their progress.

pub mod connect_timeout;
pub mod destination;
mod info;
pub mod progress;
