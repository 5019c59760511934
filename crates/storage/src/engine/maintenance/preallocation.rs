//! Preallocates the space (*room*) into which writers append, and adds *segments* (the storage
//! engine's fixed-size files) for it. The room is zeroed and synced in advance, so that the sync of
//! a *frame* (a batch of commits) only has to write data. Start at `make_room`.
//!
//! A removed segment's file (the *spare*) is filled with zeros and reused for a later segment.
//! Allocating or freeing a file's space costs a commit of the file system's journal, which delays
//! every sync: by up to 7 ms, and by 40 ms for a whole segment.
//!
//! `is_planted!` guards a deliberate bug that only tests can enable.

use std::io;
use std::sync::Arc;

use identity::is_planted;

use super::{Done, Maintenance, RESERVE_BYTES, RecycledFile, SPARE, failed};
use crate::engine::error::Error;
use crate::engine::file_system::{Directory, File, create_in_memory};
use crate::engine::format::segment;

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

impl Maintenance {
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

    pub(super) fn fill_spare(&mut self) -> Result<Done, Error> {
        let Some(RecycledFile { file, zeros_end }) = &self.spare else { return Ok(Done::Nothing) };
        if *zeros_end == self.shared.segment_bytes {
            return Ok(Done::Nothing);
        }
        let is_synced = !is_planted!(SpareNotSynced);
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

    pub(super) fn remove_spare(&mut self) -> Result<(), Error> {
        let directory = &*self.shared.directory;
        let removed = self.spare.take().map_or(Ok(()), |_| directory.remove(SPARE));
        match removed {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(Error::io(directory.path(SPARE), "removing it", &error))
            }
            _ => Ok(()),
        }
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
        if !is_planted!(DirectoryNotSynced) {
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
