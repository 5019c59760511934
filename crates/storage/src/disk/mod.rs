//! `Disk`, the store of an acceptor or a Raft replica.
//!
//! Both keep ordered maps that change atomically: one commit may append to the Raft log, store a
//! vote and change the state, and a crash leaves all of it or none. Commits become durable in
//! order, so syncing one also syncs every earlier one. This lets a replica apply entries without a
//! separate sync.
//!
//! A disk may hold several *states*, which are copies of the state machine's data. A snapshot is
//! installed by filling a new state, committing it as the current one, and dropping the old one.
//!
//! `Disk` wraps the storage engine, whose handle is called `Log` (not the Raft log). It adds named
//! maps (`Space`), errors for operators, and the *format stamp*, a stored key that says which
//! releases can open the store. Reads of a range are in `view.rs`.

mod copy;
mod format;
mod format_stamp;
pub(crate) mod offline;
pub(crate) mod owner;
mod shared_values;
pub(crate) mod staged;
mod unpacking;
mod usage;
mod view;
pub(crate) mod writes;

use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use format::{FORMAT, allows_upgraded_log};
use kv::Key;
use writes::{STATES, Space, Writes};

pub use self::view::{DiskView, Pairs, behind};
use super::error::StoreError;
use super::files::{create_directory, lock_file};
use super::open_error::{
    OpenError, PRE_LOG_FORMAT, broken_store, failed, is_from_system, unusable,
};
use super::shared_account::SharedAccount;
use crate::engine::{Change, Corruption, Error, Log, RealDirectory, SimulatedDirectory};
pub use crate::engine::{Durability, Pair, Usage, Work};

/// The size of the store's segment files. It affects startup time: a node reads the newest one.
pub(super) const SEGMENT_BYTES: u32 = 64 << 20;
/// The most unwritten bytes that are buffered in memory. A low memory limit reduces it.
const MAX_UNWRITTEN_BYTES: usize = 16 << 20;

/// Why a member whose store [is displaced](Disk::is_displaced) rejects a write.
pub const DISPLACED: &str =
    "its data directory was deleted, moved or mounted over, so it stores nothing";

/// A log-structured store for an acceptor's registers, or for a replica's Raft log and state.
/// Clones share the same store.
///
/// Each map (`Space`) has one writing thread and any number of readers. After a failed write, every
/// call fails, even on views. The disk's contents are then unknown, so the process must exit.
#[derive(Clone)]
pub struct Disk(Log, Arc<SharedAccount>);

impl Disk {
    /// Opens what a node has stored in a directory, which is created if it is missing.
    pub fn open(path: &Path) -> Result<Disk, OpenError> {
        create_directory(path).map_err(|error| unusable(path, "creating it", &error))?;
        Disk::open_in(&open_directory(path)?)
    }

    /// Opens what a node has stored in a directory that is already open.
    pub fn open_in(directory: &RealDirectory) -> Result<Disk, OpenError> {
        let path = directory.location();
        let directory = lock_directory(directory)?;
        refuse_old_format(path)?;
        let opened = Log::open(directory, SEGMENT_BYTES, rand::random());
        let (log, torn) = opened.map_err(|error| not_opened(path, error))?;
        if let Some(torn) = torn {
            log::warn!(
                "{}: cut off at byte {}: discarded {} bytes of an incomplete final frame (frame {}), \
                 which a power cut or a kill during a large write leaves",
                torn.path.display(),
                torn.offset,
                torn.bytes,
                torn.sequence
            );
        }
        let log = log.with_worker().map_err(|error| failed(path, "starting its thread", &error))?;
        Disk::of(log).map_err(|error| not_opened(path, error))
    }

    /// Wraps an open log. If the format stamp shuts out all releases that need the engine's
    /// original file layout, the log switches to the upgraded layout.
    fn of(log: Log) -> Result<Disk, Error> {
        let stamp = log.get(Space::Owner.number(), FORMAT.as_bytes())?;
        if stamp.is_some_and(|stamp| allows_upgraded_log(&stamp)) {
            log.upgrade();
        }
        Ok(Disk(log, Arc::default()))
    }

    /// Calls `handler` within a second after a real disk has failed or a read has found corruption,
    /// whether or not anything is written. Only the first handler is kept.
    pub fn on_failure(&self, handler: impl Fn(StoreError) + Send + Sync + 'static) {
        self.0.on_failure(move |error| handler(broken(error)));
    }

    /// Whether the disk has failed after an I/O error, as opposed to corruption.
    pub fn has_io_failure(&self) -> bool {
        self.0.io_failure().is_some_and(is_from_system)
    }

    /// The error for this store in `directory`, if it has opened but its user cannot start on it.
    pub fn open_error(&self, directory: &Path, why: impl ToString) -> OpenError {
        broken_store(directory, why.to_string(), self.has_io_failure())
    }

    /// Opens the store in a simulated directory, whose files lose unsynced data in a power cut.
    /// New segments have `segment_bytes`, which also limits the size of a commit.
    ///
    /// # Panics
    ///
    /// If the store is corrupt, which a power cut cannot cause.
    pub fn simulated(directory: &SimulatedDirectory, segment_bytes: u32) -> Disk {
        // 1 is the ID of a new log, which a real disk generates randomly.
        let opened = Log::open(directory.clone(), segment_bytes, 1);
        opened.and_then(|(log, _)| Disk::of(log)).unwrap_or_else(|error| panic!("{error}"))
    }

    /// Records how far the store is durable. If the last write is then found incomplete, the next
    /// start reports corruption, instead of discarding it as interrupted by a power cut.
    pub fn mark(&self) -> Result<(), StoreError> {
        self.0.mark().map_err(broken)
    }

    /// Runs the background maintenance that a real disk runs on its own thread.
    pub fn tidy(&self) -> Result<(), StoreError> {
        let tidy = || {
            self.0.mark()?;
            while self.0.tidy()? {}
            Ok(())
        };
        tidy().map_err(broken)
    }

    /// The current value of a key, as a new [view](Disk::view) would return it.
    pub fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        let value = self.0.get(space.number(), key).map_err(broken)?;
        if value.is_none() {
            self.check_state(space);
        }
        Ok(value)
    }

    /// Starts reading ahead the values of keys that will be needed next.
    pub fn prefetch<'a>(&self, space: Space, keys: impl Iterator<Item = &'a Key>) {
        self.0.prefetch(space.number(), keys.map(|key| key.as_str().as_bytes()));
    }

    fn check_state(&self, space: Space) {
        check_state(space, |state| self.0.contains(STATES, state));
    }

    /// Commits the writes atomically, after all earlier commits: if this one survives a crash, so
    /// do they. [`Durability::Now`] makes them durable even when there is nothing to write.
    ///
    /// # Panics
    ///
    /// When it writes to a state that does not exist.
    pub fn commit(&self, writes: Writes, durability: Durability) -> Result<(), StoreError> {
        let mut checked = None;
        for (space, ..) in writes.changes() {
            if checked.replace(space) != Some(space) {
                self.check_state(space);
            }
        }
        let changes = writes.changes().map(|(space, key, value)| match value {
            Some(value) => Change::Put { space: space.number(), key, value },
            None => Change::Remove { space: space.number(), key },
        });
        let changes: Vec<Change<'_>> = changes.collect();
        let is_buffer_full = self.0.unwritten_bytes() > self.1.buffer_bytes(MAX_UNWRITTEN_BYTES);
        let durability = if is_buffer_full { Durability::Now } else { durability };
        self.0.commit_sharing(&changes, writes.shared_parts(), durability).map_err(broken)?;
        let stamp = writes.get(Space::Owner, FORMAT.as_bytes()).flatten();
        if stamp.is_some_and(|stamp| allows_upgraded_log(stamp)) {
            self.0.upgrade();
        }
        Ok(())
    }

    /// Removes all pairs of a space before a key.
    pub fn remove_before(&self, space: Space, key: &[u8]) -> Result<(), StoreError> {
        let change = Change::RemoveBefore { space: space.number(), key };
        self.0.commit(&[change], Durability::Later).map_err(broken)
    }

    /// Whether the disk is almost out of space. Callers must then reject as many client writes as
    /// they can, because every call fails after a write has run out of space.
    pub fn is_full(&self) -> bool {
        self.0.is_full()
    }

    /// Attaches the node's shared record of memory and disk usage, which sizes the buffers.
    pub fn with_shared_account(self, shared_account: Arc<SharedAccount>) -> Disk {
        Disk(self.0, shared_account)
    }

    /// Whether the store's directory or files have left their path, so that the next start would
    /// not find them. Callers must then acknowledge no write. Reads still work.
    pub fn is_displaced(&self) -> bool {
        self.0.displacement().is_displaced()
    }

    /// The node's shared record of memory and disk usage.
    pub fn shared_account(&self) -> &SharedAccount {
        &self.1
    }

    /// The underlying storage engine, for maintenance that does not change the contents.
    pub fn log(&self) -> &Log {
        &self.0
    }

    /// The disk space that is kept free for compacting a segment, in addition to `RESERVE_BYTES`.
    pub fn cleaning_bytes(&self) -> u64 {
        self.0.cleaning_bytes()
    }

    /// Whether `bytes` are free, plus half of `RESERVE_BYTES` for writes that must succeed on a
    /// full disk. If so, `bytes` stay set aside for the caller until the next call.
    pub fn has_space_for(&self, bytes: u64) -> bool {
        self.0.has_space_for(bytes)
    }

    /// Whether deletes may write this many bytes, even if the disk [is full](Disk::is_full).
    pub fn has_space_for_deletes(&self, bytes: u64) -> bool {
        self.0.has_space_for_deletes(bytes)
    }

    /// The bytes that deleting every key would write.
    pub fn deletion_bytes(&self) -> u64 {
        self.0.deletion_bytes()
    }

    /// How many keys a space has.
    pub fn key_count(&self, space: Space) -> usize {
        self.0.key_count(space.number())
    }

    /// The store's usage of the file system.
    pub fn usage(&self) -> Usage {
        self.0.usage()
    }

    /// From now on, reports the duration of each storage operation to `observer`.
    pub fn observe(&self, observer: impl Fn(Work, Duration) + Send + Sync + 'static) {
        self.0.observe(observer);
    }

    /// The size of all live pairs, in bytes.
    pub fn size_bytes(&self) -> u64 {
        self.0.live_bytes()
    }

    /// Creates an empty copy of the state machine's data with this number. It is durable on return,
    /// and so are all commits before it.
    ///
    /// # Panics
    ///
    /// If the state already exists.
    pub fn create_state(&self, state_number: u32) -> Result<(), StoreError> {
        let key = state_number.to_be_bytes();
        assert!(!self.0.contains(STATES, &key), "state {state_number} exists");
        let change = Change::Put { space: STATES, key: &key, value: &[] };
        self.0.commit(&[change], Durability::Now).map_err(broken)
    }

    /// Drops a state and its contents, if it exists. Earlier views keep the state and its disk
    /// space. The change is durable on return, and so are all earlier commits.
    pub fn drop_state(&self, state_number: u32) -> Result<(), StoreError> {
        let key = state_number.to_be_bytes();
        let changes = [
            Change::Remove { space: STATES, key: &key },
            Change::Drop { space: Space::State(state_number).number() },
        ];
        self.0.commit(&changes, Durability::Now).map_err(broken)
    }

    /// The numbers of the existing copies of the state machine's data, ascending.
    pub fn states(&self) -> Vec<u32> {
        let number = |key: Vec<u8>| key.try_into().ok().map(u32::from_be_bytes);
        self.0.keys(STATES).into_iter().filter_map(number).collect()
    }
}

/// Panics if `space` is a state that does not exist, which would otherwise look like an empty one.
fn check_state(space: Space, contains: impl FnOnce(&[u8]) -> bool) {
    let Space::State(number) = space else { return };
    assert!(contains(&number.to_be_bytes()), "{space:?} does not exist");
}

pub(super) fn open_directory(path: &Path) -> Result<RealDirectory, OpenError> {
    RealDirectory::at(path).map_err(|error| failed(path, "opening it", &error))
}

/// Locks a directory against other processes, until the result is dropped.
pub(super) fn lock_directory(directory: &RealDirectory) -> Result<RealDirectory, OpenError> {
    let path = directory.location();
    let locked = directory.reopen().and_then(|own| Ok((lock_file(own.handle())?, own)));
    match locked.map_err(|error| failed(path, "opening it", &error))? {
        (true, own) => Ok(own),
        (false, _) => Err(OpenError::InUse { directory: path.display().to_string() }),
    }
}

/// Rejects a store from before format 5, which used a different storage engine.
pub(super) fn refuse_old_format(path: &Path) -> Result<(), OpenError> {
    if !path.join("keyspaces").exists() {
        return Ok(());
    }
    Err(OpenError::Format { directory: path.display().to_string(), found: PRE_LOG_FORMAT.into() })
}

pub(super) fn broken(error: Error) -> StoreError {
    let (path, why) = match error {
        Error::Damaged(Corruption { path, offset, why, .. }) => {
            (path, format!("it is damaged at offset {offset}: {why}"))
        }
        Error::Failed { path, what, why, .. } => (path, format!("{what} failed: {why}")),
        Error::Full { path, why } => (path, format!("there is no space for it: {why}")),
    };
    StoreError::Broken { path: path.display().to_string(), why }
}

pub(super) fn not_opened(directory: &Path, error: Error) -> OpenError {
    match error {
        Error::Failed { path, what, kind, why } => {
            let name = path.file_name().unwrap_or_default().display();
            failed(directory, &format!("{what} ({name})"), &io::Error::new(kind, why))
        }
        Error::Full { why, .. } => {
            let error = io::Error::new(ErrorKind::StorageFull, why);
            unusable(directory, "allocating space for the store", &error)
        }
        Error::Damaged(_) => {
            let directory = directory.display().to_string();
            OpenError::Failed { directory, why: error.to_string() }
        }
    }
}
