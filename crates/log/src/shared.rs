//! The log that is open: changes go to its end, reads to where their record is.
//!
//! Changes collect in a frame while the one before is written. Whoever wants to know
//! that its changes last writes the frames up to its own, unless another thread does
//! so already: one write and one sync for all who wait.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock};
use std::time::{Duration, Instant};

use crate::error::Error;
use crate::files::{Directory, File};
use crate::frame::{HEADER_BYTES, Header, SECTOR, frame_bytes};
use crate::index::{Index, Place, ViewId};
use crate::planted::Bug;
use crate::reading::StoredPut;
use crate::record::{Change, RECORD_BYTES, Stored};
use crate::reference::Reference;
use crate::segment::{self, FrameLink};
use crate::segment_index::{Sizes, Unindexed};
use crate::sharing::{Match, Offers};
use crate::throttle::Throttle;

/// When changes survive a power failure.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Durability {
    /// With the next ones that do [now](Durability::Now), or some time before. Until then
    /// they are in memory alone.
    Later,
    /// When the call returns.
    Now,
}

/// A key and its value.
pub type Pair = (Vec<u8>, Vec<u8>);

/// What a pair takes in memory besides its key and value, in bytes.
const PAIR_BYTES: usize = 64;

/// The bytes of changes in memory beyond which they are written, whoever waits.
const MAX_UNWRITTEN_BYTES: usize = 16 << 20;

/// The memory of a larger frame is given back once it is written, unless most are large.
const MAX_BUFFER_BYTES: usize = 8 << 20;

/// What all handles of a log share.
pub struct Shared {
    pub directory: Box<dyn Directory>,
    pub log_id: u64,
    pub segment_bytes: u32,
    pub state: Mutex<State>,
    /// Told when a frame is written.
    pub written: Condvar,
    /// Whether the disk has less space left than is kept free.
    pub is_full: AtomicBool,
    /// What it takes to empty a segment.
    pub cleaning_bytes: AtomicU64,
    /// What somebody needs free who did not find it.
    pub wanted_bytes: AtomicU64,
    /// What somebody found free, and writes now.
    pub promised_bytes: AtomicU64,
    /// Whether the layout is to be upgraded, and whether that is durable.
    pub wants_upgrade: AtomicBool,
    pub is_upgraded: AtomicBool,
    /// How many writers wait for the upkeep lock.
    pub blocked_writers: AtomicUsize,
    /// Locked before the state.
    pub offers: Mutex<Offers>,
    /// Called by the worker once the log has failed.
    pub on_failure: OnceLock<Box<dyn Fn(Error) + Send + Sync>>,
    /// Hears how long each piece of work took.
    pub observer: OnceLock<Box<dyn Fn(Work, Duration) + Send + Sync>>,
}

/// What a log does that takes time of the disk.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Work {
    /// A write of changes, with its sync: somebody waits for it.
    Sync,
    /// A step of upkeep: space is prepared, or a segment emptied.
    Upkeep,
}

/// What is there, and what is being written.
pub struct State {
    pub index: Index,
    pub segments: BTreeMap<u32, Arc<dyn File>>,
    /// The sizes of those that hold frames.
    pub sizes: BTreeMap<u32, Sizes>,
    /// The segment that is being cleaned.
    pub cleaning: Option<u32>,
    pub throttle: Throttle,
    /// How often the manifest was marked since the last commit.
    pub idle_marks: u8,
    /// Those that wait for their index files.
    pub unindexed: BTreeMap<u32, Unindexed>,
    /// Those that are not durable yet, oldest first. Only the last one may be open.
    pub frames: VecDeque<Frame>,
    /// The segment of the next frame, and where in it that begins unless the last one is
    /// still open.
    pub segment: u32,
    pub offset: u32,
    /// Up to here, segment and offset, the disk has given space.
    pub room: (u32, u32),
    /// The last frame that is closed.
    pub link: FrameLink,
    /// The newest frame that is durable, and its segment.
    pub durable: u64,
    pub durable_segment: u32,
    /// About how long the last frames were.
    pub mean_frame_bytes: usize,
    pub is_writing: bool,
    /// How many threads wait for a write to end. Waking none would cost a system call too.
    pub waiting: usize,
    /// The memory of a frame that was written, for the next one.
    pub buffer: Vec<u8>,
    /// The error after which nothing is served.
    pub failure: Option<Error>,
}

/// Changes that become durable together.
pub struct Frame {
    segment: u32,
    offset: u32,
    sequence: u64,
    /// The header, which means nothing until it is closed, and the records.
    bytes: Arc<Vec<u8>>,
    is_closed: bool,
}

/// Why changes cannot be appended yet: the disk has given no space for them.
pub struct NoRoom;

impl State {
    /// Adds changes to the end of the log, in memory, and gives the frame that they are in.
    pub fn append(
        &mut self,
        changes: &[Change<'_>],
        matches: &[Match],
        log: (u64, u32),
        mut note: impl FnMut(&mut Index, &Change<'_>, Place),
    ) -> Result<u64, NoRoom> {
        let (log_id, segment_bytes) = log;
        let size_bytes: usize = changes.iter().map(Change::size_bytes).sum();
        // Where a frame ends that has so much in it already.
        let end = |offset: u32, bytes: usize| offset as usize + frame_bytes(bytes + size_bytes);
        let fits = |end: usize| end <= segment_bytes as usize;
        assert!(fits(end(0, 0)), "{size_bytes} bytes of changes are more than a segment holds");
        let open = self.frames.back().filter(|frame| !frame.is_closed);
        let open_end = open.map(|frame| end(frame.offset, frame.bytes.len() - HEADER_BYTES));
        let is_new = !open_end.is_some_and(fits);
        if is_new {
            self.close_last(log_id);
        }
        let (segment, end) = match open_end {
            Some(open_end) if !is_new => (self.segment, open_end),
            _ if fits(end(self.offset, 0)) => (self.segment, end(self.offset, 0)),
            _ => (self.segment + 1, end(0, 0)),
        };
        if (segment, end as u32) > self.room {
            return Err(NoRoom);
        }
        if is_new {
            if segment > self.segment {
                (self.segment, self.offset) = (segment, 0);
            }
            let mut bytes = std::mem::take(&mut self.buffer);
            bytes.resize(HEADER_BYTES, 0);
            self.frames.push_back(Frame {
                segment: self.segment,
                offset: self.offset,
                sequence: self.link.sequence + 1,
                bytes: Arc::new(bytes),
                is_closed: false,
            });
        }
        let frame = self.frames.back_mut().expect("there is one now");
        let bytes = Arc::get_mut(&mut frame.bytes).expect("an open frame is not shared");
        bytes.reserve(size_bytes + SECTOR);
        let unindexed = self.unindexed.entry(segment).or_insert(Unindexed::new(segment_bytes));
        let mut matches = matches.iter().filter(|it| it.segment == segment).peekable();
        for (number, change) in changes.iter().enumerate() {
            let offset = frame.offset + bytes.len() as u32;
            match matches.next_if(|it| it.change == number) {
                Some(it) => change.write_referring(&it.reference, bytes, segment, offset),
                None => change.write(bytes, segment, offset),
            }
            let place = Place { segment, offset, bytes: change.size_bytes() as u32 };
            note(&mut self.index, change, place);
            unindexed.push(change, place);
        }
        Ok(frame.sequence)
    }

    /// Has the next frame begin a new segment.
    pub fn seal(&mut self, log: &Shared) {
        self.close_last(log.log_id);
        self.offset = log.segment_bytes;
        self.room = self.room.max((self.segment, self.offset));
    }

    /// Completes the last frame, if it is open.
    fn close_last(&mut self, log_id: u64) {
        let Some(frame) = self.frames.back_mut().filter(|frame| !frame.is_closed) else { return };
        let bytes = Arc::get_mut(&mut frame.bytes).expect("an open frame is not shared");
        let body_bytes = bytes.len() - HEADER_BYTES;
        bytes.resize(frame_bytes(body_bytes), 0);
        let header = Header {
            log_id,
            sequence: frame.sequence,
            segment: frame.segment,
            body_bytes: body_bytes as u32,
            zero_sectors: 0,
            previous: self.link.sum,
            body_sum: crc32c::crc32c(&bytes[HEADER_BYTES..HEADER_BYTES + body_bytes]),
        };
        let unindexed = self.unindexed.get_mut(&frame.segment).expect("the segment is active");
        let scan = &mut unindexed.scan;
        if frame.offset == 0 {
            scan.before = self.link;
        }
        self.link = FrameLink { sequence: frame.sequence, sum: header.write(bytes) };
        self.offset = frame.offset + bytes.len() as u32;
        (scan.last, scan.end) = (self.link, self.offset);
        self.sizes.insert(frame.segment, unindexed.sizes());
        frame.is_closed = true;
    }

    /// For how many bytes the disk has given space already.
    pub fn room_bytes(&self, log: &Shared) -> u64 {
        let segments = u64::from(self.room.0 - self.segment) * u64::from(log.segment_bytes);
        (segments + u64::from(self.room.1)).saturating_sub(self.offset.into())
    }

    /// The space that there should be for what comes next: for some seconds of small writes.
    pub fn ahead_bytes(&self, log: &Shared) -> u64 {
        (self.written_bytes(log) / 8).clamp(2 << 20, 8 << 20).min(log.segment_bytes.into())
    }

    /// What was written to the segments, the rest of those that are full included.
    pub fn written_bytes(&self, log: &Shared) -> u64 {
        let full_segments = self.segments.range(..self.segment).count() as u64;
        full_segments * u64::from(log.segment_bytes) + u64::from(self.offset)
    }

    /// The newest frame, durable or not.
    fn newest(&self) -> u64 {
        self.frames.back().map_or(self.durable, |frame| frame.sequence)
    }

    /// The rest of a frame that is not on the disk yet, from an offset of its segment on.
    fn unwritten(&self, segment: u32, offset: u32) -> Option<&[u8]> {
        self.frames.iter().filter(|frame| frame.segment == segment).find_map(|frame| {
            let rest = frame.bytes.get(offset.checked_sub(frame.offset)? as usize..)?;
            (!rest.is_empty()).then_some(rest)
        })
    }

    /// The size of the frames that are not on the disk yet.
    pub fn unwritten_bytes(&self) -> usize {
        self.frames.iter().map(|frame| frame.bytes.len()).sum()
    }

    /// Whether nothing was committed between two periodic marks, or since.
    pub fn is_idle(&self) -> bool {
        self.idle_marks >= 2
    }

    pub fn check(&self) -> Result<(), Error> {
        self.failure.clone().map_or(Ok(()), Err)
    }
}

/// Where the value of a record is to be had.
enum Source {
    Memory(Vec<u8>),
    /// With the reference of the record, if only its target is in the file yet.
    File(Arc<dyn File>, Place, Option<Reference>),
}

impl Shared {
    /// The state. All of it changes while the lock is held, and no file is waited for.
    pub fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("nothing panics in the middle of a change")
    }

    /// What [`State::append`] has to know of the log.
    pub fn dimensions(&self) -> (u64, u32) {
        (self.log_id, self.segment_bytes)
    }

    /// Waits until a frame is durable, and writes it if nobody does.
    pub fn sync(&self, sequence: Option<u64>) -> Result<(), Error> {
        let mut state = self.lock();
        let sequence = sequence.unwrap_or(state.newest());
        loop {
            state.check()?;
            if state.durable >= sequence {
                return Ok(());
            }
            if state.is_writing {
                state.waiting += 1;
                state = self.written.wait(state).expect("nothing panics in a change");
                state.waiting -= 1;
                continue;
            }
            state.is_writing = true;
            if state.frames.len() == 1 {
                state.close_last(self.log_id);
            }
            let frame = state.frames.front().expect("what is not durable is in a frame");
            let (segment, sequence, offset) = (frame.segment, frame.sequence, frame.offset);
            let (bytes, file) = (frame.bytes.clone(), state.segments[&segment].clone());
            let is_followed = state.frames.len() > 1;
            drop(state);
            let observed = self.observer.get().map(|observer| (observer, Instant::now()));
            let write = || file.write_at(&bytes, offset.into());
            let written = match self.directory.bug() {
                Some(Bug::SyncBeforeWrite) => file.sync().and_then(|()| write()),
                Some(Bug::NextFrameTooEarly) if is_followed => write(),
                _ => write().and_then(|()| file.sync()),
            };
            if let Some((observer, began)) = observed {
                observer(Work::Sync, began.elapsed());
            }
            state = self.lock();
            state.is_writing = false;
            state.mean_frame_bytes = (7 * state.mean_frame_bytes + bytes.len()) / 8;
            match written {
                Ok(()) => {
                    state.frames.pop_front();
                    if bytes.capacity() <= MAX_BUFFER_BYTES.max(8 * state.mean_frame_bytes) {
                        state.buffer = Arc::into_inner(bytes).unwrap_or_default();
                    }
                    (state.durable, state.durable_segment) = (sequence, segment);
                }
                Err(error) => {
                    let path = self.directory.path(&segment::name(segment));
                    state.failure = Some(Error::io(path, "a write or fsync", &error));
                }
            }
            if state.waiting > 0 {
                self.written.notify_all();
            }
        }
    }

    /// Whether so much is not written that it has to be.
    pub fn is_much_unwritten(&self) -> bool {
        self.lock().unwritten_bytes() > MAX_UNWRITTEN_BYTES
    }

    /// The value of a key.
    pub fn get(
        &self,
        view: Option<ViewId>,
        space: u32,
        key: &[u8],
    ) -> Result<Option<Vec<u8>>, Error> {
        let state = self.lock();
        state.check()?;
        let source = state.index.get(view, space, key).map(|place| self.source(&state, place));
        drop(state);
        source.map(|source| self.value(source)).transpose()
    }

    /// The pairs in a range of keys, as long as they take no more than `limit_bytes`; the
    /// first one is given however large it is.
    pub fn scan(
        &self,
        view: Option<ViewId>,
        space: u32,
        bounds: (Bound<&[u8]>, Bound<&[u8]>),
        limit_bytes: usize,
    ) -> Result<Vec<Pair>, Error> {
        let state = self.lock();
        state.check()?;
        let mut found = Vec::new();
        let mut size_bytes = 0;
        for (key, place) in state.index.range(view, space, bounds) {
            size_bytes += PAIR_BYTES + place.bytes as usize - RECORD_BYTES;
            if size_bytes > limit_bytes && !found.is_empty() {
                break;
            }
            found.push((key.to_vec(), self.source(&state, place)));
        }
        drop(state);
        found.into_iter().map(|(key, source)| Ok((key, self.value(source)?))).collect()
    }

    /// The pair with the highest key.
    pub fn last(&self, view: Option<ViewId>, space: u32) -> Result<Option<Pair>, Error> {
        let state = self.lock();
        state.check()?;
        let last = state.index.last(view, space);
        let last = last.map(|(key, place)| (key.to_vec(), self.source(&state, place)));
        drop(state);
        last.map(|(key, source)| Ok((key, self.value(source)?))).transpose()
    }

    fn source(&self, state: &State, place: Place) -> Source {
        let unwritten = |offset| state.unwritten(place.segment, offset);
        let file =
            |reference| Source::File(state.segments[&place.segment].clone(), place, reference);
        match unwritten(place.offset).and_then(Stored::read) {
            Some(Stored::Inline(value)) => Source::Memory(value.to_vec()),
            Some(Stored::Referring(reference)) => match unwritten(reference.target.start) {
                Some(rest) => Source::Memory(reference.resolve(&rest[..reference.target.len()])),
                None => file(Some(reference)),
            },
            None => file(None),
        }
    }

    fn value(&self, source: Source) -> Result<Vec<u8>, Error> {
        match source {
            Source::Memory(value) => Ok(value),
            Source::File(file, place, reference) => {
                let put = StoredPut { directory: &*self.directory, file: &*file, place };
                let value = reference.map_or_else(|| put.value(), |it| put.resolve(&it));
                value.map_err(|error| self.fail(error))
            }
        }
    }

    /// The value of a record that is on the disk.
    pub fn read(&self, place: Place) -> Result<Vec<u8>, Error> {
        let file = self.lock().segments[&place.segment].clone();
        self.value(Source::File(file, place, None))
    }

    /// Has the log serve nothing more. Returns its first error.
    pub fn fail(&self, error: Error) -> Error {
        self.lock().failure.get_or_insert(error).clone()
    }
}
