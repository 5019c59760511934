//! Operations on a log that is not open.

use std::io;

use crate::engine::error::Error;
use crate::engine::file_system::Directory;
use crate::engine::format::{deletes, manifest, segment, segment_index};
use crate::engine::maintenance::{SPARE, TEMPORARY};
use crate::engine::read::segment_reader::SegmentReader;
use crate::engine::read::shared_state::Source;
use crate::engine::recovery;
use crate::engine::recovery::{RecoveryMode, TornTail};

/// A summary of a log's contents.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Contents {
    /// The sequence number of its last frame.
    pub last_frame: u64,
    /// How many segments there are.
    pub segments: usize,
    /// How many keys all spaces have together.
    pub keys: usize,
    /// The size of the live records, in bytes.
    pub live_bytes: u64,
    /// A torn final write, which the next start removes.
    pub torn: Option<TornTail>,
}

/// Reads every byte of a log that is not open, and changes nothing. `None` when there is
/// no log.
pub fn verify(directory: &dyn Directory) -> Result<Option<Contents>, Error> {
    let found = recovery::recover(directory, RecoveryMode::Full)?;
    Ok(found.map(|found| Contents {
        last_frame: found.link.sequence,
        segments: found.segments.len(),
        keys: found.index.all().count(),
        live_bytes: found.index.live_bytes(),
        torn: found.torn(directory),
    }))
}

/// Verifies a log like `verify`, and visits the space, key and value of every live record. Returns
/// false if there is no log.
pub fn dump(
    directory: &dyn Directory,
    mut visit: impl FnMut(u32, &[u8], &[u8]),
) -> Result<bool, Error> {
    let Some(found) = recovery::recover(directory, RecoveryMode::Full)? else { return Ok(false) };
    for (space, key, place) in found.index.all() {
        let source = &Source::written(found.segments[&place.segment].file.clone());
        visit(space, &key, &SegmentReader { directory, source, on_miss: &|| () }.value(place)?);
    }
    Ok(true)
}

/// Removes a log's files, and no other files. An interrupted call can be repeated. What it leaves
/// behind is either rejected as corrupt or holds no data.
pub fn destroy(directory: &dyn Directory) -> io::Result<()> {
    let names = directory.names()?;
    let stages: [fn(&str) -> bool; 3] = [
        |name| [manifest::FILE, SPARE, TEMPORARY].contains(&name),
        |name| segment_index::number(name).or(deletes::number(name)).is_some(),
        |name| segment::number(name).is_some(),
    ];
    for is_due in stages {
        names.iter().filter(|name| is_due(name)).try_for_each(|name| directory.remove(name))?;
        directory.sync()?;
    }
    crate::engine::recovery::tail_guard::remove(directory)
}
