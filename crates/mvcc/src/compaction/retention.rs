//! Finds the revision to compact in order to free a given amount of memory, disk or quota.
//!
//! The search scans the oldest changes, which the compaction would visit anyway. It keeps no state,
//! so neither a restart nor skipped revisions change its result.

use etcd_proto::Error;
use health::capacity::{Excess, Resource};

use crate::index::Key;
use crate::key_range::Span;
use crate::read::reader::Reader;
use crate::rows::{Change, Position, Version, history};

/// Upper bounds on the memory of a version, of a deleted key and of a range deletion, excluding key
/// bytes. An overestimate frees too little, which the next compaction corrects.
const VERSION_MEMORY_BYTES: u64 = 64;
const KEY_MEMORY_BYTES: u64 = 128;
const RANGE_MEMORY_BYTES: u64 = 512;

/// The bytes that one change makes obsolete.
#[derive(Default)]
struct Freed {
    /// Freed by a compaction at the change's revision.
    at_once: u64,
    /// Bytes that only a later compaction frees: deletions at the compacted revision stay readable.
    later: u64,
}

impl Reader {
    /// The lowest revision at which a compaction frees `excess.bytes`, or the current revision if
    /// none does. Returns `None` if the current revision is already compacted.
    pub fn revision_freeing(&self, excess: Excess) -> Result<Option<i64>, Error> {
        let (query, compacted) = (self.query(), self.compacted());
        if self.revision() <= compacted {
            return Ok(None);
        }
        let is_memory = excess.resource == Resource::Memory;
        let mut freed = Freed::default();
        let mut revision = compacted;
        for row in
            history(query.rows, Position::start_of(compacted)..Position::after(self.revision()))
        {
            let row = row?;
            if row.position.revision > revision {
                if freed.at_once >= excess.bytes {
                    return Ok(Some(revision.max(compacted + 1)));
                }
                freed.at_once += std::mem::take(&mut freed.later);
                if freed.at_once >= excess.bytes {
                    return Ok(Some(revision + 1));
                }
                revision = row.position.revision;
            }
            let previous = |key: &[u8]| query.index.get(key, row.position);
            match row.change()? {
                Change::Put { key, .. } => {
                    let size = |old: Version| old.size_bytes(key);
                    let bytes = |old| if is_memory { VERSION_MEMORY_BYTES } else { size(old) };
                    freed.at_once += previous(key).map_or(0, bytes);
                }
                Change::Delete { key, end, .. } => {
                    if is_memory && !end.is_empty() {
                        freed.later += RANGE_MEMORY_BYTES + 2 * (key.len() + end.len()) as u64;
                    }
                    for key in query.index.deleted_from(Span::new(key, end), row.position, &[]) {
                        freed.add_deletion(&key, previous(&key).unwrap_or_default(), is_memory);
                    }
                }
            }
        }
        Ok(Some(self.revision()))
    }
}

impl Freed {
    fn add_deletion(&mut self, key: &Key, last: Version, is_memory: bool) {
        if is_memory {
            self.later += KEY_MEMORY_BYTES + 2 * (VERSION_MEMORY_BYTES + key.len() as u64);
        } else {
            self.at_once += last.attributes.value_bytes as u64;
            // The tombstone, and the last put without its value.
            self.later += 2 * Version::default().size_bytes(key);
        }
    }
}
