//! Background maintenance: it preallocates space (*room*), writes index files, and *cleans*
//! segments: it copies out their live records and removes them. Start at `Maintenance::tidy`.
//!
//! Under load, garbage may grow to half the size of the live data. The store is cleaned more
//! thoroughly when it is idle, or on `etcdctl defrag`. Cleaning frees no space that a running read,
//! backup or snapshot still needs.
//!
//! A *segment* is one of the storage engine's append-only files, and the *manifest* lists them. An
//! *index file* lists a segment's keys, to speed up startup. A *deletes file* keeps the deletes of
//! a removed segment. The *spare* is a removed segment's file that is zeroed for reuse.

mod cleaning;
mod indexing;
mod manifest_writes;
mod policy;
mod preallocation;
mod removal;
pub(crate) mod scrub;
mod search;
mod stage;
pub(crate) mod throttle;
mod verifying;
pub(crate) mod worker;

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use self::policy::{CleaningStats, Pressure};
pub use self::preallocation::create_segment;
use self::search::Search;
use self::stage::Cleaning;
use crate::engine::append::{Shared, Work};
use crate::engine::error::Error;
use crate::engine::file_system::{Directory, File};
use crate::engine::format::manifest::Manifest;
use crate::engine::format::segment_index::{Writer, limit_memory};

/// The disk space that is kept free for writes in flight when the disk fills up, for the records
/// that cleaning moves, and for startup.
pub const RESERVE_BYTES: u64 = 32 << 20;

/// The bytes per sync of an index or deletes file. Few, because clients wait for each sync.
const CHUNK_BYTES: usize = 256 << 10;

/// The name of a manifest or deletes file until it is complete.
pub const TEMPORARY: &str = "incomplete";

/// The name of a removed segment's file while it waits to be reused.
pub const SPARE: &str = "spare";

/// The state of background maintenance. Its lock must be taken before the lock on the log's state,
/// never after.
pub struct Maintenance {
    shared: Arc<Shared>,
    manifest: Manifest,
    manifest_file: Arc<dyn File>,
    indexing: Option<Indexing>,
    cleaning: Option<Cleaning>,
    spare: Option<RecycledFile>,
    /// The sizes of the deletes files, by segment.
    deletes: BTreeMap<u32, u64>,
    /// Whether the last segment cleaned was the oldest. If so, the next one is selected by cost.
    has_cleaned_oldest: bool,
    /// Whether the disk is running out or cleaning is behind.
    is_urgent: bool,
    /// Whether a segment is in memory, because the log's files were deleted.
    has_segment_in_memory: bool,
}

/// A removed segment's file, which is being filled with zeros for reuse.
struct RecycledFile {
    file: Arc<dyn File>,
    zeros_end: u32,
}

struct Indexing {
    search: Search,
    writer: Writer,
    file: Arc<dyn File>,
}

/// The result of a maintenance step, which shows whether more work may be due.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Done {
    /// Nothing was due.
    Nothing,
    /// Cleaning waits for views to end.
    Blocked,
    /// One step was taken.
    Step,
    /// One step was taken, and the next should follow immediately: cleaning is behind, or the disk
    /// is running out of space.
    UrgentStep,
}

impl Done {
    pub fn is_step(self) -> bool {
        matches!(self, Done::Step | Done::UrgentStep)
    }
}

/// Does one step of one kind of work, if that is due.
type Task = fn(&mut Maintenance) -> Result<Done, Error>;

/// Locks the maintenance state, so that only one step runs at a time.
pub fn lock(maintenance: &Mutex<Maintenance>) -> MutexGuard<'_, Maintenance> {
    maintenance.lock().expect("nothing panics in the middle of a step")
}

impl Maintenance {
    pub fn new(
        shared: Arc<Shared>,
        manifest: Manifest,
        manifest_file: Arc<dyn File>,
        deletes: BTreeMap<u32, u64>,
    ) -> Maintenance {
        Maintenance {
            shared,
            manifest,
            manifest_file,
            indexing: None,
            cleaning: None,
            spare: None,
            deletes,
            has_cleaned_oldest: false,
            is_urgent: false,
            has_segment_in_memory: false,
        }
    }

    /// Takes one step of the most important task that is due.
    pub fn tidy(&mut self) -> Result<Done, Error> {
        self.shared.check()?;
        self.shared.free_ended_views();
        self.check_fullness()?;
        // Switch to the newer on-disk layout, if that was requested.
        if self.upgrade()? {
            return Ok(Done::Step);
        }
        // Preallocation goes first, because writers block when the space runs out. With `false`, it
        // acts only if little room is left. Its error is returned only if no other task takes a
        // step, because on a full disk cleaning must still run to free space.
        let room = self.make_room(false);
        self.is_urgent = self.stats().is_urgent();
        // Stop after preallocating, unless cleaning is urgent: fast writers would starve cleaning.
        if room == Ok(Done::Step) && !self.is_urgent {
            return room;
        }
        limit_memory(&mut self.shared.lock().unindexed);
        // Cleaning normally comes last. If it is urgent, it yields only to the index files of
        // segments that it is unlikely to remove soon, and to an index file that is already begun.
        let done = self.run_first(match self.is_urgent {
            true => {
                &[Self::index_lasting_segment, Self::clean, Self::make_index_file, Self::fill_spare]
            }
            false => &[Self::make_index_file, Self::fill_spare, Self::clean],
        });
        // Throttle writers only while urgent cleaning makes progress and can use the time.
        let is_behind = self.is_urgent && done == Ok(Done::Step);
        self.shared.lock().throttle.set(is_behind);
        match done? {
            _ if is_behind => Ok(Done::UrgentStep),
            Done::Nothing | Done::Blocked if room != Ok(Done::Nothing) => room,
            done => Ok(done),
        }
    }

    /// Does a step of the first task that can take one.
    fn run_first(&mut self, tasks: &[Task]) -> Result<Done, Error> {
        let mut idle = Done::Nothing;
        for task in tasks {
            match task(self)? {
                Done::Nothing => {}
                Done::Blocked => idle = Done::Blocked,
                done @ (Done::Step | Done::UrgentStep) => return Ok(done),
            }
        }
        Ok(idle)
    }

    /// Checks whether the disk is full, and publishes the result for writers.
    fn check_fullness(&mut self) -> Result<(), Error> {
        self.shared.cleaning_bytes.store(self.cleaning_bytes(), Ordering::Relaxed);
        let reserved_bytes = self.reserved_bytes();
        // Remove the spare file if space is short, or if the log is idle, so that no writer suffers
        // from the syncs that the removal delays.
        if self.free_bytes() < reserved_bytes || self.shared.lock().is_idle() {
            self.remove_spare()?;
        }
        let missing_bytes = reserved_bytes.saturating_sub(self.free_bytes());
        if missing_bytes > 0 {
            let stats = CleaningStats { pressure: Pressure::Full, ..self.stats() };
            self.shared.frees_enough.store(stats.will_free(missing_bytes), Ordering::Release);
        }
        self.shared.is_full.store(missing_bytes > 0, Ordering::Release);
        Ok(())
    }

    /// The space that writers must leave, so that keys can still be deleted and their space freed.
    fn reserved_bytes(&self) -> u64 {
        let cleaning_bytes = self.shared.cleaning_bytes.load(Ordering::Relaxed);
        RESERVE_BYTES + cleaning_bytes + self.shared.readable().index.deletion_bytes()
    }

    /// The free disk space. If unknown, it is `u64::MAX`, so only a failed write shows a full disk.
    fn free_bytes(&self) -> u64 {
        self.shared.directory.free_bytes().unwrap_or(u64::MAX)
    }

    /// Reports the duration of a step to the log's observer.
    pub fn note(&self, took: Duration) {
        self.shared.observer.get().iter().for_each(|observer| observer(Work::Upkeep, took));
    }
}

/// Wraps an error from allocating space. No data was written there, so it may be retried.
fn failed(directory: &dyn Directory, name: &str, error: &io::Error) -> Error {
    let path = directory.path(name);
    match is_full(error) {
        true => Error::Full { path, why: error.to_string() },
        false => Error::io(path, "a write or fsync for more space", error),
    }
}

fn is_full(error: &io::Error) -> bool {
    use io::ErrorKind::{FileTooLarge, QuotaExceeded, StorageFull};
    matches!(error.kind(), StorageFull | QuotaExceeded | FileTooLarge)
}
