//! Makes staged writes durable, and then answers their jobs in order (group commit).
//!
//! On a slow disk it runs on a thread of its own. Committed entries are then applied during the sync
//! of later ones, instead of after it.

use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use super::records::{fact, key_of, put_fact};
use crate::storage::log::SharedLog;
use crate::storage::log_tail::LogTail;
use disk::{Disk, Durability, Space, StoreError, Writes};
use util::lock;

/// Other members may commit an entry long before such a sync ends.
const VERY_SLOW_SYNC: Duration = Duration::from_millis(10);

/// What follows once writes are durable.
#[derive(Default)]
pub(super) struct Staged {
    /// Whether there are votes or entries among them, of which others may hear.
    pub takes_part: bool,
    pub first_appended: Option<u64>,
    pub last_appended: Option<u64>,
    pub purged: Option<u64>,
    pub answers: Vec<Box<dyn FnOnce() + Send>>,
}

/// Syncs the writes of a [`Store`](super::Store).
pub struct Syncer {
    disk: Disk,
    log: SharedLog,
    /// What waits for the next sync, and since when.
    waiting: Mutex<Option<(Instant, Staged)>>,
    /// Held from the start of a sync to its last answer.
    turn: Mutex<()>,
}

impl Syncer {
    pub(super) fn new(disk: Disk, log: SharedLog) -> Syncer {
        Syncer { disk, log, waiting: Mutex::default(), turn: Mutex::default() }
    }

    /// Has the next sync cover writes that the disk has already taken.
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

    /// Whether the next sync is worth passing to another thread, if entries up to `applied` are
    /// applied. That delays it, which pays only if the disk is slow and there may be other work.
    pub(super) fn should_overlap(&self, applied: Option<u64>) -> bool {
        let first_appended = lock(&self.waiting).as_ref().and_then(|it| it.1.first_appended);
        let is_only_work = first_appended.is_some() && first_appended == applied.map(|it| it + 1);
        let log = lock(&self.log);
        log.has_slow_disk() && (!is_only_work || log.sync_times.median() >= Some(VERY_SLOW_SYNC))
    }

    /// Returns once all that was staged before the call is durable and answered.
    pub fn sync(&self) -> Result<(), StoreError> {
        let _turn = lock(&self.turn);
        let Some((since, staged)) = lock(&self.waiting).take() else { return Ok(()) };
        self.commit_marked(Writes::default(), staged.takes_part)?;
        if let Some(purged) = staged.purged {
            // Not before that is durable, since the log must not have a hole.
            self.disk.remove_before(Space::Log, &key_of(purged + 1))?;
        }
        if let Some(last) = staged.last_appended {
            let (mut log, now) = (lock(&self.log), Instant::now());
            log.tail.trim(last, self.disk.ledger().cache_bytes(LogTail::MAX_BYTES));
            log.sync_times.push(now - since);
            log.synced_at = Some(now);
        }
        staged.answers.into_iter().for_each(|answer| answer());
        Ok(())
    }

    /// Makes writes durable of which other members may hear.
    pub(super) fn commit(&self, writes: Writes) -> Result<(), StoreError> {
        let _turn = lock(&self.turn);
        self.commit_marked(writes, true)
    }

    /// Makes all that was written durable, and with it the next generation of the
    /// store if one is due, which may be announced then.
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
