//! Reads of an open log, at present or through a view.

mod lookup;
pub(crate) mod segment_reader;
pub(crate) mod shared_state;
pub(crate) mod view;
