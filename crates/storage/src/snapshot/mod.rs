//! Raft snapshots, which are streamed from one store into another.

pub(crate) mod format;
pub(crate) mod sink;
pub(crate) mod source;
