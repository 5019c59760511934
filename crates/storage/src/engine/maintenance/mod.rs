//! Background maintenance: it preallocates space (*room*), writes index files, and *cleans*
//! segments: it copies out their live records and removes them. Start at `Maintenance::tidy`.
//!
//! A removed segment's file (the *spare*) is filled with zeros and reused for a later segment.
//! Allocating or freeing a file's space costs a commit of the file system's journal, which delays
//! every sync: by up to 7 ms, and by 40 ms for a whole segment.
//!
//! Under load, garbage may grow to half the size of the live data. The store is cleaned more
//! thoroughly when it is idle, or on `etcdctl defrag`. Cleaning frees no space that a running read,
//! backup or snapshot still needs.

mod cleaning;
mod indexing;
mod policy;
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
use self::search::Search;
use self::stage::Cleaning;
use crate::engine::append::{Shared, Work};
use crate::engine::error::Error;
use crate::engine::file_system::{Directory, File, create_in_memory};
use crate::engine::format::manifest::Manifest;
use crate::engine::format::segment_index::{Writer, limit_memory};
use crate::engine::format::{manifest, segment};
use crate::engine::planted::Bug;

/// The disk space that is kept free for writes in flight when the disk fills up, for the records
/// that cleaning moves, and for startup.
pub const RESERVE_BYTES: u64 = 32 << 20;

/// How many bytes of zeros are synced per step. Few, because a writer's sync waits for them too.
const ROOM_BYTES: u32 = 512 << 10;

/// The buffer for one write of zeros. It is small because Linux caches a file in folios (groups of
/// pages) as large as the first writes, and each later write and sync examines its whole folio.
static ZEROS: [u8; 32 << 10] = [0; _];

/// How much space is preallocated at once when frames are large.
const CLEARED_BYTES: u32 = 8 << 20;

/// From this mean frame size on, space is preallocated without writing zeros. Writing them would
/// take longer than the metadata update that each frame's sync then needs.
const LARGE_FRAME_BYTES: usize = 128 << 10;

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
        if self.upgrade()? {
            return Ok(Done::Step);
        }
        // Preallocation goes first, because writers block when the space runs out.
        let room = self.make_room(false);
        self.is_urgent = self.stats().is_urgent();
        // Stop after preallocating, unless cleaning is urgent: fast writers would starve cleaning.
        if room == Ok(Done::Step) && !self.is_urgent {
            return room;
        }
        limit_memory(&mut self.shared.lock().unindexed);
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

    /// Replaces the manifest by one of the upgraded layout, if that is due and there is space.
    fn upgrade(&mut self) -> Result<bool, Error> {
        if self.manifest.is_upgraded || !self.shared.wants_upgrade.load(Ordering::Acquire) {
            return Ok(false);
        }
        self.shared.sync(None)?;
        let directory = &*self.shared.directory;
        let upgraded = Manifest { is_upgraded: true, ..self.manifest };
        let failed = |error| {
            self.shared.fail(Error::io(directory.path(manifest::FILE), "a write or fsync", &error))
        };
        let written = directory.create(TEMPORARY).and_then(|file| {
            upgraded.create(&*file)?;
            directory.rename(TEMPORARY, manifest::FILE).map(|()| file)
        });
        self.manifest_file = match written {
            Err(error) if is_full(&error) || self.shared.notice_lost_files() => return Ok(false),
            written => written.map_err(failed)?,
        };
        directory.sync().map_err(failed)?;
        self.manifest = Manifest { turn: upgraded.turn + 1, ..upgraded };
        self.shared.is_upgraded.store(true, Ordering::Release);
        Ok(true)
    }

    /// Preallocates space for a blocked writer. On a full disk, it first frees what it can.
    pub fn make_room_for_writer(&mut self) -> Result<(), Error> {
        loop {
            let room = self.make_room(true);
            let had_spare = self.spare.is_some();
            self.check_fullness()?;
            match room {
                Err(Error::Full { .. }) if had_spare => self.remove_spare()?,
                Err(Error::Full { .. }) if self.clean()?.is_step() => {}
                room => return room.map(drop),
            }
        }
    }

    /// The free disk space. If unknown, it is `u64::MAX`, so only a failed write shows a full disk.
    fn free_bytes(&self) -> u64 {
        self.shared.directory.free_bytes().unwrap_or(u64::MAX)
    }

    /// Preallocates one step's worth of space, if little is left or `is_needed` is true.
    pub fn make_room(&mut self, is_needed: bool) -> Result<Done, Error> {
        let state = self.shared.lock();
        let (mut segment, mut offset) = state.room;
        if !is_needed && state.room_bytes(&self.shared) >= state.ahead_bytes(&self.shared) {
            return Ok(Done::Nothing);
        }
        if offset == self.shared.segment_bytes {
            (segment, offset) = (segment + 1, 0);
        }
        let is_there = state.segments.contains_key(&segment);
        drop(state);
        if !is_there {
            let (file, is_zeroed) = match self.shared.notice_lost_files() {
                true => (self.add_segment_in_memory(segment)?, true),
                false => self.add_segment(segment)?,
            };
            let mut state = self.shared.lock();
            self.shared.readable_mut(&state).files.insert(segment, file.clone());
            state.segments.insert(segment, file);
            if is_zeroed {
                state.room = (segment, self.shared.segment_bytes);
                return Ok(Done::Step);
            }
        }
        let name = segment::name(segment);
        let file = self.reopen(segment);
        let file = file.map_err(|error| failed(&*self.shared.directory, &name, &error))?;
        let filled = self.fill(&*file, offset);
        let end = filled.map_err(|error| failed(&*self.shared.directory, &name, &error))?;
        file.sync().map_err(|error| {
            // Any sync error is fatal, because frames in the same file may have been lost.
            let path = self.shared.directory.path(&name);
            let error = Error::io(path, "a write or fsync for more space", &error);
            self.shared.fail(error)
        })?;
        self.shared.lock().room = (segment, end);
        Ok(Done::Step)
    }

    /// Adds a segment's file to the directory and the manifest. Returns whether it is preallocated.
    fn add_segment(&mut self, number: u32) -> Result<(Arc<dyn File>, bool), Error> {
        let (directory, bytes) = (&*self.shared.directory, self.shared.segment_bytes);
        let added = match self.spare.take_if(|spare| spare.zeros_end == bytes) {
            Some(spare) => (name_spare(directory, number, spare.file)?, true),
            None => (create_segment(directory, number, bytes)?, false),
        };
        self.manifest.last = number;
        self.write_segment_range().map(|()| added)
    }

    /// Provides a segment to a log whose files were deleted, so that the writes in flight do not
    /// fail it. There is only one such segment, which bounds the memory.
    fn add_segment_in_memory(&mut self, number: u32) -> Result<Arc<dyn File>, Error> {
        let file = match std::mem::replace(&mut self.has_segment_in_memory, true) {
            false => create_in_memory(self.shared.segment_bytes.into()),
            true => Err(io::ErrorKind::NotFound.into()),
        };
        file.map_err(|error| failed(&*self.shared.directory, &segment::name(number), &error))
    }

    /// Opens a separate handle of a segment. The kernel reports a write-back error once per handle,
    /// so a sync on a shared handle could hide the error from the writer of frames. A segment that
    /// was deleted or replaced has only the shared handle.
    fn reopen(&self, number: u32) -> io::Result<Arc<dyn File>> {
        let held = self.shared.lock().segments[&number].clone();
        match self.shared.directory.open(&segment::name(number)) {
            Ok(file) if file.id()? == held.id()? => Ok(file),
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => {
                self.shared.displacement.set(true);
                Ok(held)
            }
        }
    }

    /// Fills the next part of a file with zeros, from `offset` on, and returns where it stopped.
    fn fill(&self, file: &dyn File, offset: u32) -> io::Result<u32> {
        let end = |bytes| self.shared.segment_bytes.min(offset + bytes);
        let is_short = self.free_bytes() < RESERVE_BYTES + u64::from(CLEARED_BYTES);
        if is_short || self.shared.lock().mean_frame_bytes < LARGE_FRAME_BYTES {
            let end = end(ROOM_BYTES);
            for at in (offset..end).step_by(ZEROS.len()) {
                file.write_at(&ZEROS[..ZEROS.len().min((end - at) as usize)], at.into())?;
            }
            Ok(end)
        } else {
            let end = end(CLEARED_BYTES);
            file.clear(offset.into(), (end - offset).into()).map(|()| end)
        }
    }

    fn fill_spare(&mut self) -> Result<Done, Error> {
        let Some(RecycledFile { file, zeros_end }) = &self.spare else { return Ok(Done::Nothing) };
        if *zeros_end == self.shared.segment_bytes {
            return Ok(Done::Nothing);
        }
        let is_synced = self.shared.directory.bug() != Some(Bug::SpareNotSynced);
        let filled = self.fill(&**file, *zeros_end).and_then(|end| {
            if is_synced {
                file.sync()?;
            }
            Ok(end)
        });
        match filled {
            Ok(end) => self.spare = Some(RecycledFile { file: file.clone(), zeros_end: end }),
            // The spare holds no data, and a new file works just as well.
            Err(_) => self.remove_spare()?,
        }
        Ok(Done::Step)
    }

    fn remove_spare(&mut self) -> Result<(), Error> {
        let directory = &*self.shared.directory;
        let removed = self.spare.take().map_or(Ok(()), |_| directory.remove(SPARE));
        match removed {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(Error::io(directory.path(SPARE), "removing it", &error))
            }
            _ => Ok(()),
        }
    }

    /// Reports the duration of a step to the log's observer.
    pub fn note(&self, took: Duration) {
        self.shared.observer.get().iter().for_each(|observer| observer(Work::Upkeep, took));
    }

    /// Records in the manifest how far the log is durable, and counts the call as one clock tick
    /// for detecting an idle log.
    pub fn mark_periodically(&mut self) -> Result<(), Error> {
        let mut state = self.shared.lock();
        state.idle_marks = state.idle_marks.saturating_add(1);
        (state.quiet_marks, state.committed_bytes) = (state.quiet_marks.saturating_add(1), 0);
        drop(state);
        self.mark()
    }

    /// Records in the manifest how far the log is durable, unless it is up to date.
    pub fn mark(&mut self) -> Result<(), Error> {
        let durable = self.shared.lock().durable;
        if durable > self.manifest.durable { self.write_manifest() } else { Ok(()) }
    }

    /// Records in the manifest which segments exist. The manifest has two copies (*slots*). Opening
    /// an upgraded log may use either slot, so for such a log both are written.
    fn write_segment_range(&mut self) -> Result<(), Error> {
        self.write_manifest()?;
        if self.manifest.is_upgraded { self.write_manifest() } else { Ok(()) }
    }

    fn write_manifest(&mut self) -> Result<(), Error> {
        let state = self.shared.lock();
        // After a failure, one of the manifest's two slots may be lost. Do not overwrite the other.
        self.shared.check()?;
        assert!(self.manifest.durable <= state.durable, "a durable frame stays durable");
        self.manifest.durable = state.durable;
        drop(state);
        self.manifest.turn += 1;
        self.manifest.write(&*self.manifest_file).map_err(|error| {
            let path = self.shared.directory.path(manifest::FILE);
            let error = Error::io(path, "a write or fsync", &error);
            self.shared.fail(error)
        })
    }
}

/// Creates a segment as a sparse file of full length.
pub fn create_segment(
    directory: &dyn Directory,
    number: u32,
    segment_bytes: u32,
) -> Result<Arc<dyn File>, Error> {
    let name = segment::name(number);
    let created = directory.create(&name).and_then(|file| {
        file.write_at(&[0], u64::from(segment_bytes) - 1)?;
        file.sync()?;
        if directory.bug() != Some(Bug::DirectoryNotSynced) {
            directory.sync()?;
        }
        Ok(file)
    });
    created.map_err(|error| failed(directory, &name, &error))
}

/// Renames the spare file, which is all zeros, to the segment with this number.
fn name_spare(
    directory: &dyn Directory,
    number: u32,
    file: Arc<dyn File>,
) -> Result<Arc<dyn File>, Error> {
    let name = segment::name(number);
    let named = directory.rename(SPARE, &name).and_then(|()| directory.sync());
    named.map(|()| file).map_err(|error| failed(directory, &name, &error))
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
