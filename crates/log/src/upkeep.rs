//! What is done beside reads and writes: the disk gives space before it is needed, and
//! segments in which little counts are emptied and removed.
//!
//! The file of a removed segment becomes that of a later one, once it is filled with zeros
//! under another name. To give a file space, or to take it back, costs the file system a
//! commit of its journal, for which every sync waits: up to 7 ms, and 40 ms for a whole
//! segment.

mod cleaning;
mod indexing;
mod search;

use std::io;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use self::search::{Put, Search};
use crate::error::Error;
use crate::files::{Directory, File};
use crate::index::ViewId;
use crate::manifest::{self, Manifest};
use crate::planted::Bug;
use crate::segment;
use crate::segment_index::{Writer, limit_memory};
use crate::shared::{Shared, Work};

/// The space that is to be left free on a disk: for what is under way when it gets full,
/// for records that are moved to clean a segment, and for a start.
pub const RESERVE_BYTES: u64 = 32 << 20;

/// The zeros that are synced at once: a sync of what others write to the same file waits
/// for them too.
const ROOM_BYTES: u32 = 512 << 10;

/// The zeros of one write. Linux caches a file in pieces (folios) as large as the writes that
/// made them, and each later write and sync looks at all blocks of its piece.
static ZEROS: [u8; 32 << 10] = [0; _];

/// What is cleared at once when frames are large.
const CLEARED_BYTES: u32 = 8 << 20;

/// From here on frames are large: to write zeros first takes the disk longer than the file
/// system takes to note, at the sync of a frame, that there are none any more.
const LARGE_FRAME_BYTES: usize = 128 << 10;

/// How many segments there may be besides those that are as large as twice what counts.
const MAX_SEGMENTS: u64 = 4;

/// The name of a removed segment that will be a later one.
pub const SPARE: &str = "spare";

/// What is done, and how far it is. Who holds its lock may take that of the state, but
/// not the other way round.
pub struct Upkeep {
    shared: Arc<Shared>,
    manifest: Manifest,
    manifest_file: Arc<dyn File>,
    indexing: Option<Indexing>,
    cleaning: Option<Cleaning>,
    spare: Option<Spare>,
}

/// A removed segment, which is filled with zeros.
struct Spare {
    file: Arc<dyn File>,
    zeros_end: u32,
}

/// How far the oldest segment is emptied.
enum Cleaning {
    /// The index is searched for what counts in it, and this was found so far.
    Searching(Search, Vec<Put>),
    /// These puts in it are left to look at.
    Moving(std::vec::IntoIter<Put>),
    /// Nothing in it counts, but views that are not newer than this one may see it.
    Emptied(ViewId),
}

/// An index file that is being made.
struct Indexing {
    search: Search,
    writer: Writer,
    file: Arc<dyn File>,
}

/// What upkeep did, and so whether there may be more.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Done {
    /// Nothing was due.
    Nothing,
    /// One step of some.
    Step,
    /// One of many that are due at once: the log takes more space than it should, or than
    /// there is.
    UrgentStep,
}

/// Does one step of one kind of work, if that is due.
type Task = fn(&mut Upkeep) -> Result<Done, Error>;

/// Nobody else does anything while the lock is held.
pub fn lock(upkeep: &Mutex<Upkeep>) -> MutexGuard<'_, Upkeep> {
    upkeep.lock().expect("nothing panics in the middle of a step")
}

impl Upkeep {
    /// For a log that was opened.
    pub fn new(shared: Arc<Shared>, manifest: Manifest, manifest_file: Arc<dyn File>) -> Upkeep {
        Upkeep { shared, manifest, manifest_file, indexing: None, cleaning: None, spare: None }
    }

    /// Does one step of what is due.
    pub fn tidy(&mut self) -> Result<Done, Error> {
        self.shared.lock().check()?;
        // Who writes must leave enough to empty a segment, or no space could be freed any more.
        let cleaning_bytes = self.cleaning_bytes();
        self.shared.cleaning_bytes.store(cleaning_bytes, Ordering::Relaxed);
        let least_bytes = RESERVE_BYTES + cleaning_bytes;
        if self.free_bytes() < least_bytes {
            self.remove_spare()?;
        }
        let is_full = self.free_bytes() < least_bytes;
        self.shared.is_full.store(is_full, Ordering::Relaxed);
        // Writers wait for it when none is left.
        let room = self.make_room(false);
        if room == Ok(Done::Step) {
            return room;
        }
        let is_urgent = is_full || self.is_too_large();
        limit_memory(&mut self.shared.lock().unindexed, self.shared.segment_bytes);
        let tasks: &[Task] = match is_urgent {
            true => &[Self::clean, Self::make_index_file],
            false => &[Self::make_index_file, Self::fill_spare, Self::clean],
        };
        let done = tasks.iter().map(|task| task(self)).find(|done| *done != Ok(Done::Nothing));
        match done.unwrap_or(Ok(Done::Nothing))? {
            Done::Nothing => room,
            // Cleaning makes space, if that is what lacks.
            Done::Step | Done::UrgentStep if is_urgent => Ok(Done::UrgentStep),
            done => Ok(done),
        }
    }

    /// Whether the log grows faster than it is cleaned.
    fn is_too_large(&self) -> bool {
        let state = self.shared.lock();
        let segments = state.segments.len() as u64;
        segments.saturating_sub(MAX_SEGMENTS) * u64::from(self.shared.segment_bytes)
            > 2 * state.index.live_bytes()
    }

    /// The space that is left on the disk. What that does not tell shows when it gives none.
    fn free_bytes(&self) -> u64 {
        self.shared.directory.free_bytes().unwrap_or(u64::MAX)
    }

    /// Has the disk give space for what comes next, if little is left or more `is_needed`.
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
            let (directory, bytes) = (&*self.shared.directory, self.shared.segment_bytes);
            let spare = self.spare.take_if(|spare| spare.zeros_end == bytes);
            let is_spare = spare.is_some();
            let file = match spare {
                Some(spare) => name_spare(directory, segment, spare.file)?,
                None => create_segment(directory, segment, bytes)?,
            };
            self.manifest.last = segment;
            self.write_manifest()?;
            let mut state = self.shared.lock();
            state.segments.insert(segment, file);
            if is_spare {
                state.room = (segment, bytes);
                return Ok(Done::Step);
            }
        }
        let name = segment::name(segment);
        // Through a handle of its own: the system tells each handle once that what was
        // written is lost, and who writes frames must hear of it too.
        let file = self.shared.directory.open(&name);
        let file = file.map_err(|error| failed(&*self.shared.directory, &name, &error))?;
        let filled = self.fill(&*file, offset);
        let end = filled.map_err(|error| failed(&*self.shared.directory, &name, &error))?;
        file.sync().map_err(|error| {
            // Whatever the reason: frames may be lost with it.
            let path = self.shared.directory.path(&name);
            let error = Error::io(path, "a write or fsync for more space", &error);
            self.shared.lock().failure.get_or_insert(error).clone()
        })?;
        self.shared.lock().room = (segment, end);
        Ok(Done::Step)
    }

    /// Fills a file with zeros from an offset on, and says how far.
    fn fill(&self, file: &dyn File, offset: u32) -> io::Result<u32> {
        let end = |bytes| self.shared.segment_bytes.min(offset + bytes);
        if self.shared.lock().mean_frame_bytes < LARGE_FRAME_BYTES {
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

    /// Fills the next part of the spare segment with zeros.
    fn fill_spare(&mut self) -> Result<Done, Error> {
        let Some(Spare { file, zeros_end }) = &self.spare else { return Ok(Done::Nothing) };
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
            Ok(end) => self.spare = Some(Spare { file: file.clone(), zeros_end: end }),
            // It holds nothing, and a new one does as well.
            Err(_) => self.remove_spare()?,
        }
        Ok(Done::Step)
    }

    /// Gives the space of the spare segment back.
    fn remove_spare(&mut self) -> Result<(), Error> {
        let directory = &*self.shared.directory;
        let removed = self.spare.take().map_or(Ok(()), |_| directory.remove(SPARE));
        removed.map_err(|error| Error::io(directory.path(SPARE), "removing it", &error))
    }

    /// Tells who observes the log how long a step took.
    pub fn note(&self, took: Duration) {
        self.shared.observer.get().iter().for_each(|observer| observer(Work::Upkeep, took));
    }

    /// Has the log serve nothing more.
    pub fn fail(&self, error: Error) {
        self.shared.lock().failure.get_or_insert(error);
    }

    /// Notes in the manifest how far the log is durable, if that does not say so.
    pub fn mark(&mut self) -> Result<(), Error> {
        let durable = self.shared.lock().durable;
        if durable > self.manifest.durable { self.write_manifest() } else { Ok(()) }
    }

    fn write_manifest(&mut self) -> Result<(), Error> {
        let state = self.shared.lock();
        // One half of it may be lost already: the other one must stay.
        state.check()?;
        self.manifest.durable = state.durable;
        drop(state);
        self.manifest.turn += 1;
        self.manifest.write(&*self.manifest_file).map_err(|error| {
            let path = self.shared.directory.path(manifest::FILE);
            let error = Error::io(path, "a write or fsync", &error);
            self.shared.lock().failure.get_or_insert(error).clone()
        })
    }
}

/// Creates a segment. It has its full length, and no space on the disk yet.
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

/// Makes the spare segment, which is all zeros, that of a number.
fn name_spare(
    directory: &dyn Directory,
    number: u32,
    file: Arc<dyn File>,
) -> Result<Arc<dyn File>, Error> {
    let name = segment::name(number);
    let named = directory.rename(SPARE, &name).and_then(|()| directory.sync());
    named.map(|()| file).map_err(|error| failed(directory, &name, &error))
}

/// Why there is no more room. Nothing was written there yet, so it may be tried again.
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
