//! Makes staged writes durable, and then responds to their jobs in order (group commit). A *job* is
//! a request to the storage thread, such as appending Raft log entries. That thread *stages* a
//! job's writes by passing them to the disk without a sync.
//!
//! On a slow disk it runs on a thread of its own. Committed entries are then applied during the
//! sync of later ones, instead of after it.

use std::sync::Mutex;
use std::time::Duration;

use os::lock;
use storage::{Disk, Durability, Space, StoreError, Writes};
use tokio::time::Instant;

use super::records::{fact, key_of, put_fact};
use crate::storage::log::SharedLog;
use crate::storage::log_tail::LogTail;

/// From this sync latency on, even a sync with no other work waiting runs on another thread,
/// because other members may commit its entries long before it ends.
const VERY_SLOW_SYNC: Duration = Duration::from_millis(10);

/// The work to do once the staged writes are durable.
#[derive(Default)]
pub(super) struct Staged {
    /// Whether the writes include votes or entries, which other members may learn of.
    pub takes_part: bool,
    pub first_appended: Option<u64>,
    pub last_appended: Option<u64>,
    pub purged: Option<u64>,
    /// The callbacks that respond to the jobs, in order.
    pub answers: Vec<Box<dyn FnOnce() + Send>>,
}

/// Syncs the writes of a [`Store`](super::Store).
pub struct Syncer {
    disk: Disk,
    log: SharedLog,
    /// The work that waits for the next sync, and since when.
    waiting: Mutex<Option<(Instant, Staged)>>,
    /// Serializes syncs, from the start of each to its last response, so responses stay in order.
    turn: Mutex<()>,
}

impl Syncer {
    pub(super) fn new(disk: Disk, log: SharedLog) -> Syncer {
        Syncer { disk, log, waiting: Mutex::default(), turn: Mutex::default() }
    }

    /// Adds writes that the disk has already accepted to the next sync.
    pub(super) fn stage(&self, later: Staged) {
        let mut waiting = lock(&self.waiting);
        let Some((_, staged)) = &mut *waiting else {
            *waiting = Some((Instant::now(), later));
            return;
        };
        staged.takes_part |= later.takes_part;
        staged.first_appended = staged.first_appended.or(later.first_appended);
        staged.last_appended = later.last_appended.or(staged.last_appended);
        staged.purged = later.purged.max(staged.purged);
        staged.answers.extend(later.answers);
    }

    /// Whether to run the next sync on another thread, given the last `applied` index. The handover
    /// delays the sync, so it pays only if the disk is slow and there may be other work meanwhile.
    pub(super) fn should_overlap(&self, applied: Option<u64>) -> bool {
        let first_appended = lock(&self.waiting).as_ref().and_then(|it| it.1.first_appended);
        // If all earlier entries are applied, there is nothing to apply during this sync.
        let is_only_work = first_appended.is_some() && first_appended == applied.map(|it| it + 1);
        let log = lock(&self.log);
        log.has_slow_disk() && (!is_only_work || log.sync_times.median() >= Some(VERY_SLOW_SYNC))
    }

    /// Returns once all writes staged before the call are durable, and their jobs have responses.
    pub fn sync(&self) -> Result<(), StoreError> {
        let _turn = lock(&self.turn);
        let Some((since, staged)) = lock(&self.waiting).take() else { return Ok(()) };
        self.commit_marked(Writes::default(), staged.takes_part)?;
        if let Some(purged) = staged.purged {
            // Remove the entries only now that the purge is durable, or a crash could leave a gap.
            self.disk.remove_before(Space::Log, &key_of(purged + 1))?;
        }
        if let Some(last) = staged.last_appended {
            let (mut log, now) = (lock(&self.log), Instant::now());
            // `tail` caches the newest entries in memory. Durable ones may be evicted.
            log.tail.trim(last, self.disk.shared_account().cache_bytes(LogTail::MAX_BYTES));
            log.sync_times.push(now - since);
            log.synced_at = Some(now);
        }
        staged.answers.into_iter().for_each(|answer| answer());
        Ok(())
    }

    /// Durably commits writes that other members may learn of.
    pub(super) fn commit(&self, writes: Writes) -> Result<(), StoreError> {
        let _turn = lock(&self.turn);
        self.commit_marked(writes, true)
    }

    /// Makes all writes durable. With `takes_part`, it also advances the store's generation (the
    /// counter that exposes stale copies) if that is due. Only a durable generation is announced.
    fn commit_marked(&self, mut writes: Writes, takes_part: bool) -> Result<(), StoreError> {
        let mark = takes_part.then(|| lock(&self.log).generations.next_mark()).flatten();
        if let Some(mark) = &mark {
            put_fact(&mut writes, fact::STORE_GENERATION, mark);
        }
        lock(&self.log).writing_since = Some(Instant::now());
        self.disk.commit(writes, Durability::Now)?;
        let mut log = lock(&self.log);
        log.writing_since = None;
        if let Some(mark) = mark {
            log.generations.own = mark.own;
        }
        Ok(())
    }
}
