//! A *deletes file* is what remains of a segment that was cleaned while older segments exist.
//!
//! Those may hold puts that its deletes cancel. So the deletes keep their position in the log,
//! along with the links of the frame chain, until all older segments are gone. The file has the
//! format of an index file without puts, with the magic `GLD1`. It gets its name only once it is
//! durable. From then on it replaces the segment, and an invalid file means corruption.

use crate::files::Directory;
use crate::segment_index::{self, Indexed, Unindexed, Writer};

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
