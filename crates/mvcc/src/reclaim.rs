//! Physical compaction: removing the rows that no readable revision needs.
//!
//! A pass first removes obsolete puts, each key's oldest first, and only then the deletions that
//! hid them. So the rows load to the same readable state wherever a crash or a snapshot cuts the
//! pass short, and no progress needs to be stored.
//!
//! A version becomes obsolete through a later change of its key. So a pass visits only the keys
//! that the history names since the previous one.

use std::sync::Arc;

use bytes::Bytes;
use etcd_proto::Error;

use crate::index::{CHUNK_KEYS, Index, Key, SharedIndex, Versions};
use crate::key_range::Span;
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
    /// Where the search for changed keys continues.
    next_change: Option<Position>,
    changed: Changed,
    /// Where the search for deletions continues.
    next_position: Option<Position>,
    bug: Option<Bug>,
}

/// The keys of one change.
#[derive(Default)]
struct Changed {
    keys: Arc<[Key]>,
    /// How many of them are done, and how many versions of the next one.
    done_keys: usize,
    done_versions: usize,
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
    /// A pass for which no change before `from` leaves anything to do.
    pub fn new(from: Position, revision: i64, bug: Option<Bug>) -> Self {
        let from = Some(from.min(Position::start_of(revision)));
        Pass { revision, next_change: from, changed: Changed::default(), next_position: from, bug }
    }

    pub fn is_done(&self) -> bool {
        self.next_position.is_none()
    }

    pub fn step(&mut self, index: &SharedIndex, rows: &dyn Rows) -> Result<Vec<RowWrite>, Error> {
        let mut step = Step { bug: self.bug, ..Step::default() };
        if let Some(from) = self.next_change {
            self.next_change =
                step.remove_puts(index, rows, &mut self.changed, from, self.revision)?;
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

    /// Returns the position at which to continue, once the keys in `changed` are done.
    fn remove_puts(
        &mut self,
        index: &SharedIndex,
        rows: &dyn Rows,
        changed: &mut Changed,
        mut from: Position,
        revision: i64,
    ) -> Result<Option<Position>, Error> {
        {
            let floor = &mut index.write().floor;
            *floor = revision.max(*floor);
        }
        let mut changes = history(rows, from..Position::after(revision));
        while !self.is_full() {
            if let Some(key) = changed.keys.get(changed.done_keys) {
                let done =
                    self.remove_versions(&mut index.write(), key, changed.done_versions, revision);
                changed.done_keys += usize::from(done.is_none());
                changed.done_versions = done.unwrap_or(0);
                continue;
            }
            let Some(stored) = changes.next().transpose()? else {
                index.write().counts.compact(Position::start_of(revision));
                return Ok(None);
            };
            let keys = match stored.change()? {
                Change::Put { key, .. } => Arc::from([Key::from_slice(key)]),
                Change::Delete { key, end, .. } => {
                    index.all_deleted_at(Span::new(key, end), stored.position)
                }
            };
            *changed = Changed { keys, ..Changed::default() };
            from = Position { sub: stored.position.sub + 1, ..stored.position };
            self.examined += 1;
            self.bytes += stored.size_bytes();
        }
        Ok(Some(from))
    }

    /// Continues with a key. Returns how many of its versions are done, unless all are.
    fn remove_versions(
        &mut self,
        index: &mut Index,
        key: &[u8],
        done: usize,
        revision: i64,
    ) -> Option<usize> {
        self.examined += 1;
        let versions = index.live.get_mut(key).or_else(|| index.deleted.get_mut(key))?;
        let count = self.prune(key, versions, done, revision);
        index.size_bytes -= std::mem::take(&mut self.dropped_value_bytes);
        if self.is_full() {
            // Dropping versions moves all later ones, so it waits until the key is done.
            return Some(count);
        }
        index.version_count -= count as u64;
        index.size_bytes -= versions[..count].iter().map(|it| it.size_bytes(key)).sum::<u64>();
        drop_oldest(versions, count);
        if versions.is_empty() {
            index.deleted.remove(key);
        }
        None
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
