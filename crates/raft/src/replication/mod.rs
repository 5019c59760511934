//! How a follower accepts entries and snapshots, and how far each member has got.

pub mod append;
pub mod commit_notice;
pub mod install_snapshot;
pub mod log_compaction;
pub mod progress;
mod stalls;
