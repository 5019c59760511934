//! The state that all handles of an open log share, and the sync that makes changes durable. Start
//! at `Shared::sync`. The log is a key-value store in append-only *segment* files.
//!
//! Changes collect in a *frame*, a batch for one write and sync, while the previous frame is being
//! written (`frames.rs`). A thread that needs durability writes all frames up to its own, unless
//! another thread is already doing so. This is group commit: one write and one sync serve all
//! waiting threads. A change is *published* when readers can see it, which is before it is durable.
//!
//! Several fields belong to background maintenance. *Cleaning* copies a segment's live records, so
//! that the segment can be removed. A *mark* is a periodic update of the manifest, the file that
//! records how far the log is durable. The *reserve* is disk space that is kept free.
//!
//! `is_planted!` guards a deliberate bug that only tests can enable.

mod deduplication;
mod frames;

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{
    Arc, Condvar, Mutex, MutexGuard, OnceLock, RwLock, RwLockReadGuard, RwLockWriteGuard,
};
use std::time::{Duration, Instant};

use bytes::Bytes;
use health::SyncTimes;
use identity::is_planted;

use crate::engine::append::deduplication::RecentValues;
use crate::engine::error::Error;
use crate::engine::file_system::displacement::Displacement;
use crate::engine::file_system::{Directory, File};
use crate::engine::format::record::Change;
use crate::engine::format::segment;
use crate::engine::format::segment::FrameLink;
use crate::engine::format::segment_index::{Sizes, Unindexed};
use crate::engine::index::{Garbage, Index, RecordLocation};
use crate::engine::maintenance::throttle::Throttle;
use crate::engine::read::shared_state::{FrameBytes, Readable};

/// When a commit becomes durable.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Durability {
    /// No later than the next commit with [`Now`](Durability::Now). Until then, the changes may be
    /// only in memory.
    Later,
    /// When the call returns.
    Now,
}

/// A key and its value.
pub type Pair = (Bytes, Bytes);

/// Once more than this many bytes are unwritten, even a `Durability::Later` commit syncs them.
const MAX_UNWRITTEN_BYTES: usize = 16 << 20;

/// A larger frame's buffer is freed once it is written, unless most frames are large.
const MAX_BUFFER_BYTES: usize = 8 << 20;

/// What all handles of a log share.
pub struct Shared {
    pub directory: Box<dyn Directory>,
    /// Whether the log's directory or files were deleted, moved or mounted over (*displaced*).
    pub displacement: Displacement,
    pub log_id: u64,
    pub segment_bytes: u32,
    pub state: Mutex<State>,
    /// The data that readers need. Lock it after `state`; only the holder of `state` may change it.
    pub readable: RwLock<Readable>,
    /// The first fatal error. Once it is set, reads and commits return it.
    pub failure: OnceLock<Error>,
    /// Notified when a frame has been written.
    pub written: Condvar,
    /// Whether the free space is below the reserve.
    pub is_full: AtomicBool,
    /// Whether cleaning was expected to free enough space, when the disk was last found full.
    pub frees_enough: AtomicBool,
    /// The free space that cleaning a segment needs.
    pub cleaning_bytes: AtomicU64,
    /// The free space that the latest call of `Log::has_space_for` needed but did not find.
    pub wanted_bytes: AtomicU64,
    /// The free space that the latest call of `Log::has_space_for` set aside for its caller.
    pub promised_bytes: AtomicU64,
    /// Whether a switch to the newer on-disk layout, which old releases cannot read, was requested.
    pub wants_upgrade: AtomicBool,
    /// Whether the upgraded layout is durable.
    pub is_upgraded: AtomicBool,
    /// How many writers are out of preallocated space and waiting for the maintenance lock.
    pub blocked_writers: AtomicUsize,
    /// Whether there was a read since the maintenance thread last checked.
    pub has_readers: AtomicBool,
    /// Recently written bytes that later values may refer to. Lock it before `state`.
    pub offers: Mutex<RecentValues>,
    /// Called by the worker once the log has failed.
    pub on_failure: OnceLock<Box<dyn Fn(Error) + Send + Sync>>,
    /// Called with the duration of each sync and maintenance step.
    pub observer: OnceLock<Box<dyn Fn(Work, Duration) + Send + Sync>>,
    pub sync_times: Mutex<SyncTimes>,
}

/// The kinds of disk work whose duration is reported.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Work {
    /// The write and sync of a frame, for which a caller waits.
    Sync,
    /// A step of background maintenance, such as preallocating space or cleaning a segment.
    Upkeep,
}

/// The writers' state: the segments and the frames in flight. Readers do not need it.
#[derive(Default)]
pub struct State {
    pub segments: BTreeMap<u32, Arc<dyn File>>,
    /// The sizes of the segments that hold frames.
    pub sizes: BTreeMap<u32, Sizes>,
    /// The segment that is being cleaned.
    pub cleaning: Option<u32>,
    /// Slows writers while cleaning cannot keep up with them.
    pub throttle: Throttle,
    /// The number of marks (periodic updates of the manifest) since the last commit.
    pub idle_marks: u8,
    /// The number of marks since writers were last busy.
    pub quiet_marks: u8,
    /// The bytes committed since the last mark.
    pub committed_bytes: u64,
    /// Thorough cleaning was requested, for the segments up to this one.
    pub cleans_upto: Option<u32>,
    /// The segments that have no index file yet.
    pub unindexed: BTreeMap<u32, Unindexed>,
    /// The frames that are not durable yet, oldest first. Only the last one may be open.
    pub frames: VecDeque<Frame>,
    /// Where the next frame goes: at `offset` in `segment`. While the last frame is still open to
    /// more changes, they give that frame's position.
    pub segment: u32,
    pub offset: u32,
    /// The segment and offset up to which space is preallocated.
    pub room: (u32, u32),
    /// The sequence number and checksum of the last closed frame, for the next frame's header.
    pub link: FrameLink,
    /// The sequence number of the newest durable frame, which is in `durable_segment`.
    pub durable: u64,
    pub durable_segment: u32,
    /// A moving average of the frames' sizes.
    pub mean_frame_bytes: usize,
    pub is_writing: bool,
    /// How many threads wait for a write. Notifying when there are none would waste a system call.
    pub waiting: usize,
    /// The buffer of a frame that is already written, kept for reuse by the next frame.
    pub buffer: Vec<u8>,
}

/// Changes that become durable together.
pub struct Frame {
    sequence: u64,
    bytes: Arc<FrameBytes>,
    size_bytes: usize,
    is_closed: bool,
}

/// The error for an append that exceeds the preallocated space.
pub struct NoSpace;

impl State {
    /// The size of the preallocated space that is still unused.
    pub fn room_bytes(&self, log: &Shared) -> u64 {
        let segments = u64::from(self.room.0 - self.segment) * u64::from(log.segment_bytes);
        (segments + u64::from(self.room.1)).saturating_sub(self.offset.into())
    }

    /// How much space to preallocate: enough for a few seconds of small writes.
    pub fn ahead_bytes(&self, log: &Shared) -> u64 {
        (self.written_bytes(log) / 8).clamp(2 << 20, 8 << 20).min(log.segment_bytes.into())
    }

    /// The bytes written to the segments, counting each sealed segment at its full size.
    pub fn written_bytes(&self, log: &Shared) -> u64 {
        let full_segments = self.segments.range(..self.segment).count() as u64;
        full_segments * u64::from(log.segment_bytes) + u64::from(self.offset)
    }

    /// Where the durable frames of a segment end.
    pub fn durable_bytes(&self, segment: u32) -> u32 {
        let unwritten = self.frames.iter().find(|frame| frame.bytes.segment == segment);
        let written = self.sizes.get(&segment).map_or(0, |sizes| sizes.used_bytes as u32);
        unwritten.map_or(written, |frame| frame.bytes.offset)
    }

    /// The newest frame, durable or not.
    fn newest(&self) -> u64 {
        self.frames.back().map_or(self.durable, |frame| frame.sequence)
    }

    /// The size of the frames that are not on the disk yet.
    pub fn unwritten_bytes(&self) -> usize {
        self.frames.iter().map(|frame| frame.size_bytes).sum()
    }

    /// Whether nothing was committed between the last two periodic manifest updates, or since.
    pub fn is_idle(&self) -> bool {
        self.idle_marks >= 2
    }

    /// Whether little was committed during the last four periodic manifest updates.
    pub fn is_resting(&self) -> bool {
        self.quiet_marks >= 4
    }
}

impl Shared {
    /// Locks the state. The holder must not wait for file I/O.
    pub fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("nothing panics in the middle of a change")
    }

    pub fn sync_times(&self) -> MutexGuard<'_, SyncTimes> {
        self.sync_times.lock().expect("nothing panics while it holds the lock")
    }

    /// Locks the readers' data. Unless the caller holds `state`, a commit may be waiting for this
    /// lock, with readers queued behind it. So hold this lock briefly, and never take it twice.
    pub fn readable(&self) -> RwLockReadGuard<'_, Readable> {
        self.readable.read().expect("nothing panics in the middle of a change")
    }

    /// Locks the readers' data for writing. The caller must hold the state.
    pub fn readable_mut(&self, _held: &State) -> RwLockWriteGuard<'_, Readable> {
        self.readable.write().expect("nothing panics in the middle of a change")
    }

    /// Makes new frames visible to readers and runs `enter` to update the index, under one lock.
    pub fn publish(&self, state: &State, enter: impl FnOnce(&mut Index, &mut Garbage)) {
        let (mut readable, mut garbage) = (self.readable_mut(state), Garbage::default());
        let new_frames = state.frames.iter().skip(readable.unwritten.len());
        readable.unwritten.extend(new_frames.map(|frame| frame.bytes.clone()));
        enter(&mut readable.index, &mut garbage);
        drop(readable);
        garbage.free(|removed| self.readable_mut(state).index.subtract(removed));
    }

    /// Makes appended changes visible to readers, and records them for the index file. `prepare`
    /// runs once, and then `enter` adds each change to the index, as [`Index::apply`] does.
    pub fn publish_appended(
        &self,
        state: &mut State,
        (changes, places): (&[Change<'_>], &[RecordLocation]),
        prepare: fn(&mut Index, &mut Garbage),
        enter: impl Fn(&mut Index, &Change<'_>, RecordLocation, &mut Garbage) -> Option<Range<u32>>,
    ) {
        let mut unindexed = state.unindexed.remove(&state.segment).expect("the segment is active");
        self.publish(state, |index, garbage| {
            prepare(index, garbage);
            for (change, place) in changes.iter().zip(places) {
                unindexed.push(change, *place, enter(index, change, *place, garbage));
            }
        });
        state.unindexed.insert(state.segment, unindexed);
    }

    /// Records a read. Most calls only load the flag, so readers do not contend for it.
    pub fn note_read(&self) {
        if !self.has_readers.load(Ordering::Relaxed) {
            self.has_readers.store(true, Ordering::Relaxed);
        }
    }

    /// Frees the memory of *views* (read snapshots) that have ended. The next commit would too, but
    /// may be far off.
    pub fn free_ended_views(&self) {
        let has_any = self.readable().index.has_ended_views();
        if has_any {
            self.publish(&self.lock(), Index::remove_ended_views);
        }
    }

    /// The log's ID and segment size, for [`State::append`].
    pub fn dimensions(&self) -> (u64, u32) {
        (self.log_id, self.segment_bytes)
    }

    /// Waits until frame `sequence` (default: the newest) is durable. The calling thread writes the
    /// pending frames itself, unless another thread is writing.
    pub fn sync(&self, sequence: Option<u64>) -> Result<(), Error> {
        let mut state = self.lock();
        let sequence = sequence.unwrap_or(state.newest());
        loop {
            self.check()?;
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
            // Only the last frame can be open. Close it if it is the one to write now.
            if state.frames.len() == 1 {
                state.close_last(self.log_id);
            }
            let frame = state.frames.front().expect("what is not durable is in a frame");
            assert!(frame.is_closed, "only a complete frame is written");
            assert_eq!(frame.sequence, state.durable + 1, "frames become durable in order");
            let (sequence, size_bytes, bytes) =
                (frame.sequence, frame.size_bytes, frame.bytes.clone());
            let FrameBytes { segment, offset, .. } = *bytes;
            let file = state.segments[&segment].clone();
            let is_followed = state.frames.len() > 1;
            drop(state);
            self.sync_times().begin(Instant::now());
            let write = || file.write_at(&bytes.read(), offset.into());
            let written = if is_planted!(SyncBeforeWrite) {
                file.sync().and_then(|()| write())
            } else if is_followed && is_planted!(NextFrameTooEarly) {
                write()
            } else {
                write().and_then(|()| file.sync())
            };
            let took = self.sync_times().end(Instant::now());
            if let Some(observer) = self.observer.get() {
                observer(Work::Sync, took);
            }
            state = self.lock();
            state.is_writing = false;
            state.mean_frame_bytes = (7 * state.mean_frame_bytes + size_bytes) / 8;
            match written {
                Ok(()) => {
                    state.frames.pop_front();
                    let shown = self.readable_mut(&state).unwritten.pop_front();
                    let is_same = shown.is_some_and(|shown| Arc::ptr_eq(&shown, &bytes));
                    assert!(is_same, "readers see each frame until it is written");
                    let max_bytes = MAX_BUFFER_BYTES.max(8 * state.mean_frame_bytes);
                    let buffer = Arc::into_inner(bytes).map(FrameBytes::into_buffer);
                    if let Some(buffer) = buffer.filter(|it| it.capacity() <= max_bytes) {
                        state.buffer = buffer;
                    }
                    (state.durable, state.durable_segment) = (sequence, segment);
                }
                Err(error) => {
                    let path = self.directory.path(&segment::name(segment));
                    self.fail(Error::io(path, "a write or fsync", &error));
                }
            }
            if state.waiting > 0 {
                self.written.notify_all();
            }
        }
    }

    /// Whether the unwritten changes exceed `MAX_UNWRITTEN_BYTES`.
    pub fn is_much_unwritten(&self) -> bool {
        self.lock().unwritten_bytes() > MAX_UNWRITTEN_BYTES
    }

    /// Whether a start at the log's path would find the files that are being written.
    pub fn is_in_place(&self) -> std::io::Result<bool> {
        Ok(self.directory.is_at_its_path()? && self.has_its_files()?)
    }

    /// Whether the newest segment is still in the open directory. Cleaning never removes that one.
    fn has_its_files(&self) -> std::io::Result<bool> {
        let newest = self.lock().segments.last_key_value().map(|(n, file)| (*n, file.clone()));
        newest.map_or(Ok(true), |(number, file)| {
            self.directory.holds(&crate::engine::format::segment::name(number), &*file)
        })
    }

    /// Checks now whether the log's files were deleted or replaced, and if so, marks it displaced.
    pub fn notice_lost_files(&self) -> bool {
        let are_lost = matches!(self.has_its_files(), Ok(false));
        if are_lost {
            self.displacement.set(true);
        }
        are_lost
    }

    /// Returns the log's fatal error, if it has one.
    pub fn check(&self) -> Result<(), Error> {
        self.failure.get().cloned().map_or(Ok(()), Err)
    }

    /// Puts the log into the failed state, and returns its first error.
    pub fn fail(&self, error: Error) -> Error {
        self.failure.get_or_init(|| error).clone()
    }
}
