//! The handles of a log: what others use.

use std::collections::VecDeque;
use std::ops::Bound;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, OnceLock};
use std::time::Duration;
use std::{fs, io};

use crate::error::Error;
use crate::files::Directory;
use crate::frame::SECTOR;
use crate::index::{Index, ViewId};
use crate::manifest::{self, Manifest};
use crate::record::Change;
use crate::recovery::{self, Reading, Recovered, TornTail};
use crate::segment;
use crate::shared::{Durability, NoRoom, Pair, Shared, State, Work};
use crate::upkeep::{Done, RESERVE_BYTES, Upkeep, create_segment, lock};
use crate::worker::Worker;

/// A log that is open. Clones share it; any thread may read and write.
#[derive(Clone)]
pub struct Log {
    shared: Arc<Shared>,
    upkeep: Arc<Mutex<Upkeep>>,
    /// Ends with the last clone.
    worker: Option<Arc<Worker>>,
}

impl Log {
    /// Opens the log in a directory, or creates one of segments of `segment_bytes` with
    /// the random number `new_id`. Tells of a write that was cut off, whose rest is
    /// removed. When it fails nothing is changed.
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
        let mut found = match recovery::recover(&directory, Reading::Quick)? {
            Some(found) => found,
            None => create(&directory, segment_bytes, new_id)?,
        };
        let torn = found.mend(&directory)?;
        let Recovered { manifest, manifest_file, index, segments, unindexed, last, link, .. } =
            found;
        let offset = segments[&last].scan.end;
        let state = State {
            index,
            offset,
            segments: segments.into_iter().map(|(number, found)| (number, found.file)).collect(),
            unindexed,
            frames: VecDeque::new(),
            segment: last,
            room: (last, offset),
            link,
            durable: link.sequence,
            // The first frame of the last one may have been cut off.
            durable_segment: if offset > 0 { last } else { last - 1 },
            mean_frame_bytes: 0,
            is_writing: false,
            waiting: 0,
            buffer: Vec::new(),
            failure: None,
        };
        let shared = Shared {
            directory: Box::new(directory),
            log_id: manifest.log_id,
            segment_bytes: manifest.segment_bytes,
            state: Mutex::new(state),
            written: Condvar::new(),
            is_full: AtomicBool::new(false),
            cleaning_bytes: AtomicU64::new(0),
            wanted_bytes: AtomicU64::new(0),
            promised_bytes: AtomicU64::new(0),
            observer: OnceLock::new(),
        };
        let shared = Arc::new(shared);
        let upkeep = Upkeep::new(shared.clone(), manifest, manifest_file);
        Ok((Log { shared, upkeep: Arc::new(Mutex::new(upkeep)), worker: None }, torn))
    }

    /// Has a thread do what is due beside reads and writes, for as long as this handle and
    /// its clones live. Without it [`Log::tidy`] and [`Log::mark`] are to be called.
    pub fn with_worker(mut self) -> io::Result<Log> {
        self.worker = Some(Arc::new(Worker::start(self.upkeep.clone())?));
        Ok(self)
    }

    /// Makes all changes or none, behind the earlier ones: when these survive a crash, so
    /// do those. Reads see them at once.
    ///
    /// # Panics
    ///
    /// When the changes take more than a segment ([`Change::size_bytes`]).
    pub fn commit(&self, changes: &[Change<'_>], durability: Durability) -> Result<(), Error> {
        let sequence = match changes {
            [] => None,
            changes => Some(self.append(changes)?),
        };
        match durability {
            Durability::Later if !self.shared.is_much_unwritten() => Ok(()),
            _ => self.shared.sync(sequence),
        }
    }

    fn append(&self, changes: &[Change<'_>]) -> Result<u64, Error> {
        loop {
            let mut state = self.shared.lock();
            state.check()?;
            let appended = state.append(changes, self.shared.dimensions(), Index::apply);
            let is_room_due = state.room_bytes(&self.shared) < state.ahead_bytes(&self.shared) / 2;
            drop(state);
            if let Some(worker) = self.worker.as_ref().filter(|_| is_room_due) {
                worker.wake();
            }
            match appended {
                Ok(sequence) => return Ok(sequence),
                Err(NoRoom) => lock(&self.upkeep).make_room(true)?,
            };
        }
    }

    /// Whether the disk had less than [`RESERVE_BYTES`] plus [`Log::cleaning_bytes`] left
    /// a moment ago. Commits work yet, and are better kept for what cannot be refused.
    pub fn is_full(&self) -> bool {
        self.shared.is_full.load(Ordering::Relaxed)
    }

    /// Whether files in another directory take the same space.
    pub fn shares_disk_with(&self, other: &Path) -> bool {
        let device = |path: &Path| fs::metadata(path).ok().map(|it| it.dev());
        device(&self.shared.directory.path("")).is_some_and(|own| device(other) == Some(own))
    }

    /// The space that it takes to empty the oldest segment.
    pub fn cleaning_bytes(&self) -> u64 {
        self.shared.cleaning_bytes.load(Ordering::Relaxed)
    }

    /// Whether the disk has so many bytes left now, and half of [`RESERVE_BYTES`]. Without
    /// that half not even what cannot be refused is to be committed. If not, the log is
    /// cleaned as on a full disk; else it leaves them to the caller, until the next call.
    pub fn has_space_for(&self, bytes: u64) -> bool {
        let needed = bytes.saturating_add(RESERVE_BYTES / 2);
        let is_short = self.shared.directory.free_bytes().is_ok_and(|free| free < needed);
        let (wanted, promised) = if is_short { (needed, 0) } else { (0, bytes) };
        self.shared.wanted_bytes.store(wanted, Ordering::Relaxed);
        self.shared.promised_bytes.store(promised, Ordering::Relaxed);
        !is_short
    }

    /// The value of a key.
    pub fn get(&self, space: u32, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        self.shared.get(None, space, key)
    }

    /// Has the disk begin to read the values of these keys, all at once. Who gets them one by
    /// one then waits for it once, and not for each.
    pub fn prefetch<'a>(&self, space: u32, keys: impl Iterator<Item = &'a [u8]>) {
        for key in keys {
            let state = self.shared.lock();
            let Some(place) = state.index.get(None, space, key) else { continue };
            let file = state.segments[&place.segment].clone();
            drop(state);
            file.prefetch(place.offset.into(), place.bytes.into());
        }
    }

    /// Whether a key is there.
    pub fn contains(&self, space: u32, key: &[u8]) -> bool {
        self.shared.lock().index.get(None, space, key).is_some()
    }

    /// The keys of a space, in their order.
    pub fn keys(&self, space: u32) -> Vec<Vec<u8>> {
        let state = self.shared.lock();
        let all = state.index.range(None, space, (Bound::Unbounded, Bound::Unbounded));
        all.map(|(key, _)| key.to_vec()).collect()
    }

    /// How many keys a space has.
    pub fn key_count(&self, space: u32) -> usize {
        self.shared.lock().index.key_count(space)
    }

    /// What the records take that count, in bytes.
    pub fn live_bytes(&self) -> u64 {
        self.shared.lock().index.live_bytes()
    }

    /// What the log takes of the disk.
    pub fn usage(&self) -> Usage {
        let state = self.shared.lock();
        Usage {
            segments: state.segments.len(),
            written_bytes: state.written_bytes(&self.shared),
            live_bytes: state.index.live_bytes(),
        }
    }

    /// Tells `observer` from now on how long each piece of work took. There can be one: the
    /// first.
    pub fn observe(&self, observer: impl Fn(Work, Duration) + Send + Sync + 'static) {
        let _ = self.shared.observer.set(Box::new(observer));
    }

    /// All that is there now. While the view is open it sees no later changes.
    pub fn view(&self) -> View {
        let id = self.shared.lock().index.begin_view();
        View { shared: self.shared.clone(), id }
    }

    /// Does one step of what is due beside reads and writes. False when nothing is.
    pub fn tidy(&self) -> Result<bool, Error> {
        lock(&self.upkeep).tidy().map(|done| done != Done::Nothing)
    }

    /// Notes in the manifest how far the log is durable, so that a loss of its end shows.
    pub fn mark(&self) -> Result<(), Error> {
        lock(&self.upkeep).mark()
    }
}

/// What a log takes of the disk.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Usage {
    /// Its files.
    pub segments: usize,
    /// What was written to them, in bytes: what counts, and what cleaning will remove.
    pub written_bytes: u64,
    /// What the records take that count, in bytes.
    pub live_bytes: u64,
}

/// A [`Log`] as it was at one moment. Segments are not removed while one is open that may
/// see them: drop it soon.
pub struct View {
    shared: Arc<Shared>,
    id: ViewId,
}

impl View {
    /// Whether a key is there.
    pub fn contains(&self, space: u32, key: &[u8]) -> bool {
        self.shared.lock().index.get(Some(self.id), space, key).is_some()
    }

    /// The value of a key.
    pub fn get(&self, space: u32, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        self.shared.get(Some(self.id), space, key)
    }

    /// The pairs in a range of keys, in their order, until they take more than
    /// `limit_bytes`. The first one is given however large it is.
    pub fn scan(
        &self,
        space: u32,
        bounds: (Bound<&[u8]>, Bound<&[u8]>),
        limit_bytes: usize,
    ) -> Result<Vec<Pair>, Error> {
        self.shared.scan(Some(self.id), space, bounds, limit_bytes)
    }

    /// The first `limit` keys in a range, in order. Reads nothing from the disk.
    pub fn keys(
        &self,
        space: u32,
        bounds: (Bound<&[u8]>, Bound<&[u8]>),
        limit: usize,
    ) -> Vec<Vec<u8>> {
        let state = self.shared.lock();
        let found = state.index.range(Some(self.id), space, bounds);
        found.take(limit).map(|(key, _)| key.to_vec()).collect()
    }

    /// The pair with the highest key.
    pub fn last(&self, space: u32) -> Result<Option<Pair>, Error> {
        self.shared.last(Some(self.id), space)
    }
}

impl Drop for View {
    fn drop(&mut self) {
        self.shared.lock().index.end_view(self.id);
    }
}

/// What a log holds.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Contents {
    /// The sequence number of its last frame.
    pub last_frame: u64,
    /// How many segments there are.
    pub segments: usize,
    /// How many keys all spaces have together.
    pub keys: usize,
    /// What their records take, in bytes.
    pub live_bytes: u64,
    /// A write that was cut off, which the next start removes.
    pub torn: Option<TornTail>,
}

/// Reads every byte of a log that is not open, and changes nothing. `None` when there is
/// no log.
pub fn verify(directory: &dyn Directory) -> Result<Option<Contents>, Error> {
    let found = recovery::recover(directory, Reading::Full)?;
    Ok(found.map(|found| Contents {
        last_frame: found.link.sequence,
        segments: found.segments.len(),
        keys: found.index.all().count(),
        live_bytes: found.index.live_bytes(),
        torn: found.torn(directory),
    }))
}

/// Checks a log in the same way, and gives the space and key of all that it holds, with
/// the value. False when there is no log.
pub fn dump(
    directory: &dyn Directory,
    mut visit: impl FnMut(u32, &[u8], &[u8]),
) -> Result<bool, Error> {
    let Some(found) = recovery::recover(directory, Reading::Full)? else { return Ok(false) };
    for (space, key, place) in found.index.all() {
        let mut bytes = vec![0; place.bytes as usize];
        let read = found.segments[&place.segment].file.read_at(&mut bytes, place.offset.into());
        let path = || directory.path(&segment::name(place.segment));
        read.map_err(|error| Error::io(path(), "reading a record", &error))?;
        if let Some((Change::Put { value, .. }, _)) = Change::read(&bytes) {
            visit(space, key, value);
        }
    }
    Ok(true)
}

/// Creates an empty log.
fn create(directory: &dyn Directory, segment_bytes: u32, log_id: u64) -> Result<Recovered, Error> {
    create_segment(directory, 1, segment_bytes)?;
    let manifest = Manifest { segment_bytes, log_id, turn: 0, first: 1, last: 1, durable: 0 };
    let created = directory.create(manifest::FILE).and_then(|file| {
        manifest.create(&*file)?;
        directory.sync()
    });
    created.map_err(|error| Error::io(directory.path(manifest::FILE), "creating it", &error))?;
    let created = recovery::recover(directory, Reading::Quick)?;
    Ok(created.expect("it was created a moment ago"))
}
