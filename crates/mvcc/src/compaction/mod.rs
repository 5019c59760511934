//! Compaction: when it is due, which revision frees enough, and the removal of rows.

pub(crate) mod passing_write;
pub(crate) mod reclaim;
mod retention;
pub(crate) mod schedule;
