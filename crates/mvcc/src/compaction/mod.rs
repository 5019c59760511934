//! The policy of compaction: when it is due, and which revision frees enough. Each replica then
//! removes the obsolete rows in `machine/reclaim.rs`.

pub(crate) mod passing_write;
mod retention;
pub(crate) mod schedule;
