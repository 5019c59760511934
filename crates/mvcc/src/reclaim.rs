//! Physical compaction: removing the rows that no readable revision needs.
//!
//! A pass first removes obsolete puts, each key's oldest first, and only then the deletions that
//! hid them. So the rows load to the same readable state wherever a crash or a snapshot cuts the
//! pass short, and no progress needs to be stored.

use bytes::Bytes;
use etcd_proto::Error;

use crate::index::{CHUNK_KEYS, Key, SharedIndex, Versions};
use crate::planted::{Bug, is_planted};
use crate::rows::{Change, Position, RowWrite, Rows, history};

/// The most rows that one step writes, roughly.
const STEP_ROWS: usize = 2 * CHUNK_KEYS;
/// The most keys or rows that one step examines.
const STEP_KEYS: usize = 8 * CHUNK_KEYS;
/// A step ends once it has handled this many bytes of keys.
const STEP_BYTES: usize = 256 << 10;

/// The removal of what precedes one revision.
pub struct Pass {
    pub revision: i64,
    /// Where the search for puts continues.
    next_key: Option<Key>,
    /// Where the search for deletions continues.
    next_position: Option<Position>,
    bug: Option<Bug>,
}

#[derive(Default)]
struct Step {
    writes: Vec<RowWrite>,
    examined: usize,
    bytes: usize,
    bug: Option<Bug>,
}

impl Pass {
    /// A pass that follows a complete one up to `reclaimed`.
    pub fn new(reclaimed: i64, revision: i64, bug: Option<Bug>) -> Self {
        let next_position = Some(Position::start_of(reclaimed));
        Pass { revision, next_key: Some(Key::new()), next_position, bug }
    }

    pub fn is_done(&self) -> bool {
        self.next_position.is_none()
    }

    pub fn step(&mut self, index: &SharedIndex, rows: &dyn Rows) -> Result<Vec<RowWrite>, Error> {
        let mut step = Step { bug: self.bug, ..Step::default() };
        if let Some(from) = self.next_key.take() {
            self.next_key = step.remove_puts(index, from, self.revision);
        } else if let Some(from) = self.next_position {
            let end = self.revision + i64::from(is_planted(self.bug, Bug::CompactionDropsDeletes));
            self.next_position = step.remove_deletions(rows, from, end)?;
        }
        Ok(step.writes)
    }
}

impl Step {
    fn is_full(&self) -> bool {
        self.writes.len() >= STEP_ROWS || self.examined >= STEP_KEYS || self.bytes >= STEP_BYTES
    }

    /// Returns the key at which to continue.
    fn remove_puts(&mut self, index: &SharedIndex, from: Key, revision: i64) -> Option<Key> {
        let index = &mut *index.write();
        index.floor = index.floor.max(revision);
        let (mut emptied, mut next) = (Vec::new(), None);
        for (key, versions) in index.keys.range_mut(from..) {
            index.version_count -= self.prune(key, versions, revision) as u64;
            emptied.extend(versions.is_empty().then(|| key.clone()));
            self.examined += 1;
            if self.is_full() {
                next = Some(key.clone());
                break;
            }
        }
        for key in emptied {
            index.keys.remove(&key);
        }
        next
    }

    /// Removes obsolete versions of a key until the step is full, and returns their number.
    fn prune(&mut self, key: &[u8], versions: &mut Versions, revision: i64) -> usize {
        let mut count = 0;
        while let [version, later @ ..] = &mut versions[count..]
            && version.position.revision < revision
            && !self.is_full()
        {
            if version.is_live() {
                let successor = later.first().filter(|it| it.position.revision <= revision);
                let Some(successor) = successor else { break };
                // A deletion at the compacted revision stays watchable. Its row does not list
                // its keys, so their last puts remain, without values.
                let keeps_key = !successor.is_live()
                    && successor.position.revision == revision
                    && !is_planted(self.bug, Bug::CompactionDropsDeletes);
                if keeps_key && version.attributes.value_bytes == 0 {
                    break;
                }
                self.bytes += key.len();
                self.writes.push((version.row(key), None));
                if keeps_key {
                    version.attributes.value_bytes = 0;
                    self.writes.push(version.write(key, Bytes::new()));
                    break;
                }
            }
            count += 1;
        }
        versions.drain(..count);
        if versions.len() <= versions.capacity() / 2 {
            versions.shrink_to_fit();
        }
        count
    }

    /// Returns the position at which to continue.
    fn remove_deletions(
        &mut self,
        rows: &dyn Rows,
        from: Position,
        revision: i64,
    ) -> Result<Option<Position>, Error> {
        for stored in history(rows, from..Position::start_of(revision)) {
            let stored = stored?;
            if self.is_full() {
                return Ok(Some(stored.position));
            }
            self.examined += 1;
            self.bytes += stored.size_bytes();
            if matches!(stored.change()?, Change::Delete { .. }) {
                self.writes.push((stored.row, None));
            }
        }
        Ok(None)
    }
}
