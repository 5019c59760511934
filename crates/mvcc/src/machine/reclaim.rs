//! Physical compaction: removes the *rows* (stored changes) that no readable revision needs.
//!
//! A pass first removes obsolete puts, each key's oldest first, and only then the deletions that
//! hid them. So the rows load to the same readable state wherever a crash or a snapshot cuts the
//! pass short, and no progress needs to be stored.
//!
//! Only a later change of its key makes a version obsolete. So a pass visits only the keys that
//! have changed since the revision of the previous pass.
//!
//! `Machine::reclaim` runs a pass in bounded steps, between batches of commands. A `Position` is a
//! revision and a change's number (`sub`) within it. `is_planted!` guards deliberate bugs, which
//! only tests can turn on.

use bytes::Bytes;
use etcd_proto::Error;
use identity::is_planted;

use crate::index::deletions::DeletedKeys;
use crate::index::{CHUNK_KEYS, Index, Key, SharedIndex};
use crate::key_range::Span;
use crate::rows::{Change, Position, RowWrite, Rows, history};

/// The most rows that one step writes, roughly.
const STEP_ROWS: usize = 2 * CHUNK_KEYS;
/// The most keys or rows that one step examines.
const STEP_KEYS: usize = 8 * CHUNK_KEYS;
/// A step ends once it has handled this many bytes of keys.
const STEP_BYTES: usize = 256 << 10;

/// One pass of physical compaction, which removes the obsolete rows before `revision`.
#[derive(Default)]
pub struct Pass {
    pub revision: i64,
    /// Whether the values of keys deleted at `revision` are left for a later pass to remove.
    pub keeps_values: bool,
    /// Where the search for changed keys continues; `None` once the obsolete puts are removed.
    next_change: Option<Position>,
    changed: Changed,
    /// Where the search for deletions continues; `None` once the pass is done.
    next_position: Option<Position>,
}

/// The keys of one change that have not been processed yet.
#[derive(Default)]
struct Changed {
    current: Option<Key>,
    rest: Option<DeletedKeys>,
}

#[derive(Default)]
struct Step {
    writes: Vec<RowWrite>,
    keeps_values: bool,
    examined: usize,
    bytes: usize,
}

impl Pass {
    /// Creates a pass up to `revision`. The changes before `from` must need no further cleanup.
    pub fn new(from: Position, revision: i64) -> Self {
        let from = Some(from.min(Position::start_of(revision)));
        Pass { revision, next_change: from, next_position: from, ..Pass::default() }
    }

    pub(crate) fn is_done(&self) -> bool {
        self.next_position.is_none()
    }

    /// Does one bounded step: updates the index, and returns the row writes to commit.
    pub fn step(&mut self, index: &SharedIndex, rows: &dyn Rows) -> Result<Vec<RowWrite>, Error> {
        let mut step = Step { keeps_values: self.keeps_values, ..Step::default() };
        if let Some(from) = self.next_change {
            self.next_change =
                step.remove_puts(index, rows, &mut self.changed, from, self.revision)?;
        } else if let Some(from) = self.next_position {
            let end = self.revision + i64::from(is_planted!(CompactionDropsDeletes));
            self.next_position = step.remove_deletions(index, rows, from, end)?;
        }
        Ok(step.writes)
    }
}

impl Step {
    fn is_full(&self) -> bool {
        self.writes.len() >= STEP_ROWS || self.examined >= STEP_KEYS || self.bytes >= STEP_BYTES
    }

    /// Removes obsolete puts. Returns where to continue after `changed`, or `None` if done.
    fn remove_puts(
        &mut self,
        index: &SharedIndex,
        rows: &dyn Rows,
        changed: &mut Changed,
        mut from: Position,
        revision: i64,
    ) -> Result<Option<Position>, Error> {
        // Warn readers that versions before `revision` may be missing from here on.
        {
            let floor = &mut index.write().floor;
            *floor = revision.max(*floor);
        }
        let mut changes = history(rows, from..Position::after(revision));
        while !self.is_full() {
            if let Some(key) = changed.current.take().or_else(|| changed.rest.as_mut()?.next()) {
                let is_done = self.prune(&mut index.write(), &key, revision);
                changed.current = (!is_done).then_some(key);
                continue;
            }
            // The search ends early once no key has more than its live version, as in a restore.
            let has_history = index.read().has_history();
            let next = has_history.then(|| changes.next());
            let Some(stored) = next.flatten().transpose()? else {
                index.write().counts.compact(Position::start_of(revision));
                return Ok(None);
            };
            match stored.change()? {
                Change::Put { key, .. } => changed.current = Some(Key::from(key)),
                Change::Delete { key, end, .. } => {
                    changed.rest =
                        Some(index.deleted_from(Span::new(key, end), stored.position, &[]));
                }
            }
            from = Position { sub: stored.position.sub + 1, ..stored.position };
            self.examined += 1;
            self.bytes += stored.size_bytes();
        }
        Ok(Some(from))
    }

    /// Removes a key's obsolete versions, oldest first. Returns false if the step filled up first.
    ///
    /// Clients can still read the state at `revision`, and watch its changes. So every version from
    /// `revision` on stays, and the fate of an older version depends on the key's next change:
    ///
    /// | older version | next change | action |
    /// |---|---|---|
    /// | put | none, or after `revision` | keep it, as it is the key's value at `revision` |
    /// | put | a deletion exactly at `revision` | keep it, but strip its value |
    /// | put | any other | remove it |
    /// | tombstone | any, or none | remove it |
    ///
    /// The stripped put stays because a deletion's row holds only a range. After a restart, the
    /// puts before it determine which keys it deleted, and so which events watchers get.
    fn prune(&mut self, index: &mut Index, key: &[u8], revision: i64) -> bool {
        let drops_deletes = is_planted!(CompactionDropsDeletes);
        self.examined += 1;
        let Some(latest) = index.versions(key).map(|it| it.latest) else { return true };
        loop {
            let (mut oldest, successor) = index.older.up_to(latest).oldest();
            let successor = successor.filter(|it| it.position.revision <= revision);
            // Without the planted bug, `horizon` is `revision`.
            let horizon = revision + i64::from(drops_deletes && !oldest.is_live());
            // `keeps_key` is the table's second case. Such a put needs no rewrite if its value is
            // already empty, or if this step leaves values to a later pass.
            let keeps_key = !drops_deletes
                && successor.is_some_and(|it| !it.is_live() && it.position.revision == revision);
            let stays_as_it_is = oldest.attributes.value_bytes == 0 || self.keeps_values;
            let is_needed = successor.is_none() || (keeps_key && stays_as_it_is);
            if oldest.position.revision >= horizon || (oldest.is_live() && is_needed) {
                break;
            }
            if self.is_full() {
                return false;
            }
            // A tombstone's row is left to `remove_deletions`. A put's row key includes the value's
            // size, so stripping the value removes the row and writes another.
            if oldest.is_live() {
                self.bytes += key.len();
                self.writes.push((oldest.row(key), None));
                if keeps_key {
                    index.size_bytes -= std::mem::take(&mut oldest.attributes.value_bytes) as u64;
                    index.older.replace(latest, oldest);
                    self.writes.push(oldest.write(key, Bytes::new()));
                    break;
                }
            }
            index.remove_oldest(key, latest, oldest);
            // Removing the latest version, a tombstone, removes the key from the index.
            if oldest.position == latest.version.position {
                break;
            }
        }
        true
    }

    /// Removes the deletion rows before `revision`. Returns where to continue, or `None` if done.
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
                // Bind the key list, so that it is freed after the lock is released.
                let parts = index.write().remove_range_deletion(stored.position);
                self.examined += parts.map_or(0, |parts| parts.len());
            }
        }
        Ok(None)
    }
}
