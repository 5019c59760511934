//! The Raft log, snapshots, and the order in which writes become durable.
//!
//! Read `store/mod.rs` first: `Store` runs each `Job` on the storage thread. `LogStore` is the
//! adapter that openraft calls, and `Retention` decides which entries to purge.
//!
//! If a member's median fsync takes 1 ms or more, it syncs on a second thread, and applies entries
//! meanwhile.

pub mod compaction;
pub mod incoming;
pub mod job;
pub mod log;
pub mod log_sizes;
pub mod log_store;
pub mod log_tail;
pub mod machine_adapter;
pub mod snapshot;
pub mod store;
pub mod worker;
