//! Automatic compaction, on a schedule or when space is short.

pub(crate) mod fit;
mod retention;
mod schedule;
