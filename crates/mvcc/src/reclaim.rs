//! Physical compaction: removing the rows that no readable revision needs.
//!
//! A pass first removes obsolete puts, each key's oldest first, and only then the deletions that
//! hid them. So the rows load to the same readable state wherever a crash or a snapshot cuts the
//! pass short, and no progress needs to be stored.

use bytes::Bytes;
use etcd_proto::Error;

use crate::index::{CHUNK_KEYS, Key, SharedIndex, Versions, merge};
use crate::planted::{Bug, is_planted};
use crate::rows::{Change, Position, RowWrite, Rows, history};
use crate::work;

/// The most rows that one step writes, roughly.
const STEP_ROWS: usize = 2 * CHUNK_KEYS;
/// The most keys or rows that one step examines.
const STEP_KEYS: usize = 8 * CHUNK_KEYS;
/// A step ends once it has handled this many bytes of keys.
const STEP_BYTES: usize = 256 << 10;

/// The removal of what precedes one revision.
pub struct Pass {
    pub revision: i64,
    /// Where the search for puts continues: a key, and how many of its versions are done.
    next_key: Option<(Key, usize)>,
    /// Where the search for deletions continues.
    next_position: Option<Position>,
    bug: Option<Bug>,
}

#[derive(Default)]
struct Step {
    writes: Vec<RowWrite>,
    examined: usize,
    bytes: usize,
    /// Of versions that remain without their values.
    dropped_value_bytes: u64,
    bug: Option<Bug>,
}

impl Pass {
    /// A pass that follows a complete one up to `reclaimed`.
    pub fn new(reclaimed: i64, revision: i64, bug: Option<Bug>) -> Self {
        let next_position = Some(Position::start_of(reclaimed));
        Pass { revision, next_key: Some((Key::new(), 0)), next_position, bug }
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
            self.next_position = step.remove_deletions(index, rows, from, end)?;
        }
        Ok(step.writes)
    }
}

impl Step {
    fn is_full(&self) -> bool {
        self.writes.len() >= STEP_ROWS || self.examined >= STEP_KEYS || self.bytes >= STEP_BYTES
    }

    /// Returns where to continue.
    fn remove_puts(
        &mut self,
        index: &SharedIndex,
        (from, mut done): (Key, usize),
        revision: i64,
    ) -> Option<(Key, usize)> {
        let index = &mut *index.write();
        index.floor = index.floor.max(revision);
        let (mut emptied, mut next) = (Vec::new(), None);
        let keys = merge(index.live.range_mut(from.clone()..), index.deleted.range_mut(from..));
        for (key, versions) in keys {
            let count = self.prune(key, versions, std::mem::take(&mut done), revision);
            index.size_bytes -= std::mem::take(&mut self.dropped_value_bytes);
            if self.is_full() {
                // Dropping versions moves all later ones, so it waits until the key is done.
                next = Some((key.clone(), count));
                break;
            }
            index.version_count -= count as u64;
            index.size_bytes -= versions[..count].iter().map(|it| it.size_bytes(key)).sum::<u64>();
            drop_oldest(versions, count);
            emptied.extend(versions.is_empty().then(|| key.clone()));
            self.examined += 1;
        }
        for key in emptied {
            index.deleted.remove(&key);
        }
        if next.is_none() {
            index.counts.compact(Position::start_of(revision));
        }
        next
    }

    /// Removes the rows of a key's obsolete versions until the step is full. Takes and returns the
    /// number of versions that are done.
    fn prune(&mut self, key: &[u8], versions: &mut Versions, done: usize, revision: i64) -> usize {
        let (mut count, drops_deletes) = (done, is_planted(self.bug, Bug::CompactionDropsDeletes));
        while let [version, later @ ..] = &mut versions[count..]
            && version.position.revision < revision + i64::from(drops_deletes && !version.is_live())
            && !self.is_full()
        {
            if version.is_live() {
                let successor = later.first().filter(|it| it.position.revision <= revision);
                let Some(successor) = successor else { break };
                // A deletion at the compacted revision stays watchable. Its row does not list
                // its keys, so their last puts remain, without values.
                let keeps_key = !successor.is_live()
                    && successor.position.revision == revision
                    && !drops_deletes;
                if keeps_key && version.attributes.value_bytes == 0 {
                    break;
                }
                self.bytes += key.len();
                self.writes.push((version.row(key), None));
                if keeps_key {
                    self.dropped_value_bytes += version.attributes.value_bytes as u64;
                    version.attributes.value_bytes = 0;
                    self.writes.push(version.write(key, Bytes::new()));
                    break;
                }
            }
            count += 1;
        }
        count
    }

    /// Returns the position at which to continue.
    fn remove_deletions(
        &mut self,
        index: &SharedIndex,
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
                // Freed outside the lock.
                let keys = index.write().range_deletions.remove(&stored.position);
                self.examined += keys.map_or(0, |keys| keys.len());
            }
        }
        Ok(None)
    }
}

fn drop_oldest(versions: &mut Versions, count: usize) {
    if count > 0 {
        work::count(versions.len());
        versions.drain(..count);
    }
    if versions.len() <= versions.capacity() / 2 {
        versions.shrink_to_fit();
    }
}
