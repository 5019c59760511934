//! The log, snapshots, and the order in which writes become durable.

pub mod compaction;
pub mod incoming;
pub mod job;
pub mod log;
pub mod log_sizes;
pub mod log_store;
pub mod log_tail;
pub mod snapshot;
pub mod store;
