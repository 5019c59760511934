//! A *deletes file* keeps the deletes of a segment that cleaning (compaction) has removed.
//!
//! Older segments may still hold puts that those deletes cancel. So the file takes the segment's
//! position in the log, and in the chain of frame checksums, until all older segments are gone. It
//! has the format of an index file without puts, with the magic `GLD1`. It is renamed into place
//! only once it is durable, so an invalid deletes file means corruption.

use crate::engine::file_system::Directory;
use crate::engine::format::segment_index;
use crate::engine::format::segment_index::{Indexed, Unindexed, Writer};

const MAGIC: &[u8; 4] = b"GLD1";

/// The name of the deletes file of a segment.
pub fn name(segment: u32) -> String {
    format!("{segment:010}.deletes")
}

/// The number of a segment, from the name of its deletes file.
pub fn number(name: &str) -> Option<u32> {
    name.strip_suffix(".deletes")?.parse().ok()
}

/// Begins the deletes file of a segment.
pub fn writer(log_id: u64, segment: u32, content: Unindexed) -> Writer {
    Writer::with_magic(MAGIC, log_id, segment, content)
}

/// Reads the deletes file of a segment, if it is intact.
pub fn read(directory: &dyn Directory, log_id: u64, segment: u32) -> Option<Indexed> {
    segment_index::parse(directory.open(&name(segment)).ok()?, MAGIC, log_id, segment)
}
