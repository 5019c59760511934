//! `Log`, the public handle for reads and commits. Start at `Log::commit`. The methods that concern
//! free disk space are in `disk_space.rs`.
//!
//! The log is a key-value store in append-only *segment* files, and a *space* is one of its ordered
//! maps. The *manifest* is a file that records how far the log is durable, and a *mark* updates it.
//! A *torn tail* is a last write that a crash has left incomplete. *Cleaning* copies a segment's
//! live records, so that the segment can be removed. In names, `room` is the end of the space that
//! has been preallocated in the segments.

mod disk_space;
pub mod loader;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::ops::Bound;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex, OnceLock, RwLock};
use std::time::{Duration, Instant};
use std::{io, thread};

use bytes::Bytes;

pub use self::disk_space::Usage;
use crate::engine::append::{Durability, NoSpace, Shared, State, Work};
use crate::engine::error::Error;
use crate::engine::file_system::Directory;
use crate::engine::file_system::displacement::Displacement;
use crate::engine::format::frame::SECTOR;
use crate::engine::format::manifest;
use crate::engine::format::manifest::Manifest;
use crate::engine::format::record::Change;
use crate::engine::index::Index;
use crate::engine::maintenance::scrub::scrub;
use crate::engine::maintenance::throttle::Throttle;
use crate::engine::maintenance::worker::Worker;
use crate::engine::maintenance::{Maintenance, create_segment, lock};
use crate::engine::read::shared_state::Readable;
use crate::engine::read::view::View;
use crate::engine::recovery;
use crate::engine::recovery::{Recovered, RecoveryMode, TornTail, tail_guard};

/// Writers count as quiet if they commit at most `segment_bytes / QUIET_SHARE` bytes between two
/// calls of `Log::mark`. While writers are quiet, the log is cleaned more thoroughly.
const QUIET_SHARE: u64 = 1024;

/// A log that is open. Clones share it; any thread may read and write.
#[derive(Clone)]
pub struct Log {
    shared: Arc<Shared>,
    maintenance: Arc<Mutex<Maintenance>>,
    /// The background thread, which stops when the last clone is dropped.
    worker: Option<Arc<Worker>>,
    was_torn: bool,
}

impl Log {
    /// Opens the log in `directory`, or creates one with segments of `segment_bytes` and the random
    /// ID `new_id`. If a crash left the last write incomplete, that write is removed and described
    /// in the returned `TornTail`. If opening fails, the stored data is unchanged.
    ///
    /// # Panics
    ///
    /// When `segment_bytes` is not a multiple of 512.
    pub fn open(
        directory: impl Directory,
        segment_bytes: u32,
        new_id: u64,
    ) -> Result<(Log, Option<TornTail>), Error> {
        assert!(segment_bytes.is_multiple_of(SECTOR as u32), "segments hold whole sectors");
        let mut found = match recovery::recover(&directory, RecoveryMode::Quick)? {
            Some(found) => found,
            None => create(&directory, segment_bytes, new_id)?,
        };
        let was_torn = tail_guard::note(&directory, found.torn(&directory).is_some())
            .map_err(|error| Error::io(directory.path(""), "recording a torn tail", &error))?;
        let torn = found.mend(&directory)?;
        let Recovered { manifest, manifest_file, index, segments, unindexed, last, link, .. } =
            found;
        let offset = segments[&last].scan.end;
        let state = State {
            offset,
            sizes: segments.iter().map(|(number, found)| (*number, found.sizes)).collect(),
            throttle: Throttle::new(manifest.segment_bytes),
            segments: segments.into_iter().map(|(number, found)| (number, found.file)).collect(),
            unindexed,
            segment: last,
            room: (last, offset),
            link,
            durable: link.sequence,
            // If the last segment has no intact frame, the newest durable frame is before it.
            durable_segment: if offset > 0 { last } else { last - 1 },
            ..State::default()
        };
        let files = state.segments.clone();
        let shared = Shared {
            directory: Box::new(directory),
            displacement: Displacement::default(),
            log_id: manifest.log_id,
            segment_bytes: manifest.segment_bytes,
            state: Mutex::new(state),
            readable: RwLock::new(Readable { index, files, unwritten: VecDeque::new() }),
            failure: OnceLock::new(),
            has_readers: false.into(),
            written: Condvar::new(),
            is_full: AtomicBool::new(false),
            frees_enough: AtomicBool::new(false),
            cleaning_bytes: AtomicU64::new(0),
            wanted_bytes: AtomicU64::new(0),
            promised_bytes: AtomicU64::new(0),
            wants_upgrade: AtomicBool::new(false),
            is_upgraded: AtomicBool::new(manifest.is_upgraded),
            blocked_writers: AtomicUsize::new(0),
            offers: Mutex::default(),
            on_failure: OnceLock::new(),
            observer: OnceLock::new(),
            sync_times: Mutex::default(),
        };
        let shared = Arc::new(shared);
        let maintenance = Maintenance::new(shared.clone(), manifest, manifest_file, found.deletes);
        let maintenance = Arc::new(Mutex::new(maintenance));
        Ok((Log { shared, maintenance, worker: None, was_torn }, torn))
    }

    /// Starts a thread for background maintenance, which runs while this handle or a clone exists.
    /// Without it, the caller must call [`Log::tidy`] and [`Log::mark`].
    pub fn with_worker(mut self) -> io::Result<Log> {
        self.worker = Some(Arc::new(Worker::start(self.shared.clone(), self.maintenance.clone())?));
        Ok(self)
    }

    /// Requests a switch to the upgraded [layout](crate#layouts), after making all commits so far
    /// durable. This cannot be undone. A crash may lose the request, so repeat it after opening.
    pub fn upgrade(&self) {
        self.shared.wants_upgrade.store(true, Ordering::Release);
        self.worker.iter().for_each(|worker| worker.wake());
    }

    /// Makes the [worker](Log::with_worker) call `handler` within a second after the log has
    /// failed, such as by a checksum mismatch on read. Only the first handler is kept.
    pub fn on_failure(&self, handler: impl Fn(Error) + Send + Sync + 'static) {
        let _ = self.shared.on_failure.set(Box::new(handler));
    }

    /// Commits the changes atomically, after all earlier ones: if these survive a crash, so do the
    /// earlier ones. Reads see them immediately.
    ///
    /// # Panics
    ///
    /// When the changes take more than a segment ([`Change::size_bytes`]).
    pub fn commit(&self, changes: &[Change<'_>], durability: Durability) -> Result<(), Error> {
        self.commit_sharing(changes, &[], durability)
    }

    /// Commits the changes as [`Log::commit`] does. `parts` are slices of these values that the
    /// caller expects to write again soon. In an upgraded log, a later value that repeats most of a
    /// part may be stored as a reference to it. Readers see no difference.
    pub fn commit_sharing(
        &self,
        changes: &[Change<'_>],
        parts: &[Bytes],
        durability: Durability,
    ) -> Result<(), Error> {
        let parts = if self.shared.is_upgraded.load(Ordering::Acquire) { parts } else { &[] };
        let sequence = match changes {
            [] => None,
            changes => {
                self.wait_for_cleaning(changes);
                Some(self.append(changes, parts)?)
            }
        };
        match durability {
            Durability::Later if !self.shared.is_much_unwritten() => Ok(()),
            _ => self.shared.sync(sequence),
        }
    }

    /// Delays a writer briefly while cleaning cannot keep up with the writes.
    fn wait_for_cleaning(&self, changes: &[Change<'_>]) {
        let size_bytes: usize = changes.iter().map(Change::size_bytes).sum();
        let max_delay = self.shared.lock().throttle.charge(size_bytes as u64);
        if max_delay.is_zero() || self.worker.is_none() {
            return;
        }
        let began = Instant::now();
        while began.elapsed() < max_delay && self.shared.lock().throttle.is_exhausted() {
            thread::sleep(Duration::from_millis(1));
        }
    }

    /// Adds the changes to a *frame* (the batch for one write and sync) in memory, and shows them
    /// to readers. Returns the frame's sequence number. If the room is used up, it preallocates
    /// more and tries again.
    fn append(&self, changes: &[Change<'_>], parts: &[Bytes]) -> Result<u64, Error> {
        let mut offers = self.shared.offers.lock().expect("nothing panics during a change");
        let matches = offers.take_matches(changes, parts);
        loop {
            let mut state = self.shared.lock();
            self.shared.check()?;
            state.idle_marks = 0;
            let appended = state.append(changes, &matches, self.shared.dimensions());
            if let Ok((_, places)) = &appended {
                let records = (changes, &places[..]);
                self.shared.publish_appended(
                    &mut state,
                    records,
                    Index::begin_commit,
                    Index::apply,
                );
                for (change, place) in changes.iter().zip(places) {
                    offers.add(change, *place, parts);
                    state.committed_bytes += u64::from(place.bytes);
                }
                if state.committed_bytes > u64::from(self.shared.segment_bytes) / QUIET_SHARE {
                    state.quiet_marks = 0;
                }
            }
            let is_room_due = state.room_bytes(&self.shared) < state.ahead_bytes(&self.shared) / 2;
            let room = state.room;
            drop(state);
            if let Some(worker) = self.worker.as_ref().filter(|_| is_room_due || self.is_full()) {
                worker.wake();
            }
            match appended {
                Ok((sequence, _)) => return Ok(sequence),
                Err(NoSpace) => {
                    self.shared.blocked_writers.fetch_add(1, Ordering::Relaxed);
                    let mut maintenance = lock(&self.maintenance);
                    self.shared.blocked_writers.fetch_sub(1, Ordering::Relaxed);
                    // The worker may have preallocated space meanwhile, and more may not be available.
                    if self.shared.lock().room == room {
                        maintenance.make_room_for_writer()?;
                    }
                }
            }
        }
    }

    /// Shows whether the log's directory or files have left their path. Only a log with a
    /// [worker](Log::with_worker) checks that periodically.
    pub fn displacement(&self) -> &Displacement {
        &self.shared.displacement
    }

    /// Reads the current value of a key, or `None` if the key does not exist.
    pub fn get(&self, space: u32, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.shared.note_read();
        self.shared.get(None, space, key)
    }

    /// Starts reading ahead the values of these keys. A caller that then gets them one by one
    /// waits for the disk only once.
    pub fn prefetch<'a>(&self, space: u32, keys: impl Iterator<Item = &'a [u8]>) {
        for key in keys {
            let readable = self.shared.readable();
            let Some(place) = readable.index.get(None, space, key) else { continue };
            let file = readable.files[&place.segment].clone();
            drop(readable);
            file.prefetch(place.offset.into(), place.bytes.into());
        }
    }

    /// Whether a key exists. Reads nothing from the disk.
    pub fn contains(&self, space: u32, key: &[u8]) -> bool {
        self.shared.readable().index.get(None, space, key).is_some()
    }

    /// The keys of a space, in their order.
    pub fn keys(&self, space: u32) -> Vec<Vec<u8>> {
        let readable = self.shared.readable();
        let all = readable.index.range(None, space, (Bound::Unbounded, Bound::Unbounded));
        all.map(|(key, _)| key.into_owned()).collect()
    }

    /// How many keys a space has.
    pub fn key_count(&self, space: u32) -> usize {
        self.shared.readable().index.key_count(space)
    }

    /// From now on, reports the duration of each sync and maintenance step to `observer`. Only the
    /// first observer is kept.
    pub fn observe(&self, observer: impl Fn(Work, Duration) + Send + Sync + 'static) {
        let _ = self.shared.observer.set(Box::new(observer));
    }

    /// How long a sync takes at present, or `None` if there has been none lately.
    pub fn sync_time(&self) -> Option<Duration> {
        self.shared.sync_times().current(std::time::Instant::now())
    }

    /// Returns a read-only snapshot of the current contents, which sees no later changes.
    pub fn view(&self) -> View {
        View::begin(&self.shared)
    }

    /// Performs one step of background maintenance. Returns false if all work is done or blocked.
    pub fn tidy(&self) -> Result<bool, Error> {
        lock(&self.maintenance).tidy().map(|done| done.is_step())
    }

    /// Records in the manifest how far the log is durable, so that a lost tail is detected.
    pub fn mark(&self) -> Result<(), Error> {
        lock(&self.maintenance).mark_periodically()
    }

    /// Resets the on-disk flag behind [`Log::was_torn`], and creates the flag's file if it is
    /// missing. The log's owner calls this once it has durably recorded any torn tail, since the
    /// discarded write may have been acknowledged.
    ///
    /// A later `open` that removes a torn tail sets the flag, which survives restarts until the
    /// next call. If the flag's file cannot be created, as on a full disk, the error is ignored,
    /// and `was_torn` is then true only after the `open` that removed the write.
    pub fn guard_tail(&self) {
        let _ = tail_guard::arm(&*self.shared.directory);
    }

    /// Whether this `open` removed an incomplete write, or an earlier one did since `guard_tail`.
    pub fn was_torn(&self) -> bool {
        self.was_torn
    }

    /// Checks now whether a start at the log's path would find its files.
    pub fn is_in_place(&self) -> io::Result<bool> {
        self.shared.is_in_place()
    }

    /// The kind of the I/O error after which the log has failed, if it has.
    pub fn io_failure(&self) -> Option<std::io::ErrorKind> {
        let Err(Error::Failed { kind, .. }) = self.shared.check() else { return None };
        Some(kind)
    }

    /// Whether the log has failed because a read found corruption.
    pub fn is_damaged(&self) -> bool {
        matches!(self.shared.check(), Err(Error::Damaged(_)))
    }

    /// Reads and verifies all durable data, concurrently with other work. `pace` is called with the
    /// bytes read, and may block. Corruption is returned as an error, but does not fail the log.
    pub fn scrub(&self, pace: &dyn Fn(u64)) -> Result<(), Error> {
        scrub(&self.shared, &self.maintenance, pace)
    }

    /// The size of the changes that are only in memory.
    pub fn unwritten_bytes(&self) -> usize {
        self.shared.lock().unwritten_bytes()
    }

    /// Whether little was committed for some seconds. The log is then cleaned thoroughly.
    pub fn is_resting(&self) -> bool {
        self.shared.lock().is_resting()
    }

    /// Requests thorough cleaning of everything written so far, however busy the writers are.
    pub fn defragment(&self) {
        let mut state = self.shared.lock();
        state.cleans_upto = Some(state.segment);
        self.worker.iter().for_each(|worker| worker.wake());
    }

    /// Whether [`Log::defragment`] is still at work.
    pub fn is_defragmenting(&self) -> bool {
        self.shared.lock().cleans_upto.is_some()
    }

    /// The memory that the index has allocated, in total and for `space`.
    pub fn index_memory(&self, space: u32) -> crate::engine::index::IndexMemory {
        self.shared.readable().index.memory(space)
    }
}

fn create(directory: &dyn Directory, segment_bytes: u32, log_id: u64) -> Result<Recovered, Error> {
    create_segment(directory, 1, segment_bytes)?;
    let manifest = Manifest { segment_bytes, log_id, first: 1, last: 1, ..Manifest::default() };
    let created = directory.create(manifest::FILE).and_then(|file| {
        manifest.create(&*file)?;
        directory.sync()
    });
    created.map_err(|error| Error::io(directory.path(manifest::FILE), "creating it", &error))?;
    let created = recovery::recover(directory, RecoveryMode::Quick)?;
    Ok(created.expect("it was created a moment ago"))
}
