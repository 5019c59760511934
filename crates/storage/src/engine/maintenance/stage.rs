//! The stages of cleaning one segment: find its live records, move them, wait for the views that
//! may still read it, and write its deletes file.

use std::sync::Arc;
use std::vec::IntoIter;

use super::search::Search;
use crate::engine::file_system::File;
use crate::engine::format::segment_index::{Unindexed, Writer};
use crate::engine::index::{Put, ViewId};

/// A segment that is being cleaned.
pub struct Cleaning {
    pub segment: u32,
    /// The disk space that removing the segment will free.
    pub gain_bytes: u64,
    /// The summary from which its deletes file is written. `None` if it is the oldest segment.
    pub deletes: Option<Unindexed>,
    pub stage: Stage,
}

pub enum Stage {
    /// The search for live records is running, and has found these so far.
    Searching(Search, Vec<Put>),
    /// These puts remain to be moved before the search continues.
    Moving(Search, IntoIter<Put>),
    /// The segment has no live records, but views older than this one may still read it.
    Emptied(ViewId),
    /// The segment's deletes are being written to a file that will replace it.
    SavingDeletes(DeletesFile),
    Removable,
}

/// A deletes file that is being written.
pub struct DeletesFile {
    pub writer: Writer,
    pub file: Arc<dyn File>,
}
