//! The files of a log, and the records in them.

pub(crate) mod deletes;
pub(crate) mod frame;
pub(crate) mod manifest;
pub(crate) mod record;
pub(crate) mod reference;
mod removals;
pub(crate) mod segment;
pub(crate) mod segment_index;
