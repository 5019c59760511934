//! Reports how much disk space a `Log` uses, and whether there is enough for a write.
//!
//! The log is stored in append-only *segment* files. *Cleaning* copies a segment's live records, so
//! that the segment can be removed. Both cleaning and deleting a key first need more space, so the
//! disk counts as full while there is still enough for them. The *reserve* is further space that is
//! kept free, for writes that cannot be rejected.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::atomic::Ordering;

use super::Log;
use crate::engine::maintenance::RESERVE_BYTES;

/// The part of the reserve that deletes must not use: half, plus a margin for deletes in flight.
const KEPT_BY_DELETES_BYTES: u64 = RESERVE_BYTES / 2 + RESERVE_BYTES / 8;

/// A log's disk usage.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Usage {
    /// The number of segment files.
    pub segments: usize,
    /// The bytes written to the segments: live records, and garbage that cleaning will remove.
    pub written_bytes: u64,
    /// The size of the live records, in bytes.
    pub live_bytes: u64,
}

impl Log {
    /// Whether the free space was recently below the sum of [`RESERVE_BYTES`],
    /// [`Log::cleaning_bytes`] and [`Log::deletion_bytes`]. Commits still work, but should be
    /// limited to deletes and to writes that cannot be rejected.
    pub fn is_full(&self) -> bool {
        self.shared.is_full.load(Ordering::Acquire)
    }

    /// For a disk that was just found [full](Log::is_full): whether cleaning will free enough space
    /// without further deletes. Cleaning may have to wait for a view to end.
    pub fn frees_enough(&self) -> bool {
        self.shared.frees_enough.load(Ordering::Acquire)
    }

    /// Whether the disk has `bytes` free, plus half of [`RESERVE_BYTES`]. Without that half,
    /// nothing at all should be committed. The call has side effects. If it returns false,
    /// maintenance starts cleaning as on a nearly full disk. If it returns true, `bytes` are set
    /// aside until the next call, so that maintenance does not use them for index files.
    pub fn has_space_for(&self, bytes: u64) -> bool {
        let needed = bytes.saturating_add(RESERVE_BYTES / 2);
        let is_short = self.shared.directory.free_bytes().is_ok_and(|free| free < needed);
        let (wanted, promised) = if is_short { (needed, 0) } else { (0, bytes) };
        self.shared.wanted_bytes.store(wanted, Ordering::Relaxed);
        self.shared.promised_bytes.store(promised, Ordering::Relaxed);
        !is_short
    }

    /// Whether deletes may write `bytes` now, even if the disk [is full](Log::is_full). Deletes
    /// must leave enough space for the cleaning in progress and for writes that cannot be rejected.
    pub fn has_space_for_deletes(&self, bytes: u64) -> bool {
        let free_bytes = self.free_bytes();
        let state = self.shared.lock();
        let live_bytes_in = |segment| self.shared.readable().index.live_bytes_in(segment);
        let copied_bytes = state.cleaning.map_or(0, live_bytes_in);
        let needed = bytes.saturating_add(copied_bytes + KEPT_BY_DELETES_BYTES);
        free_bytes.saturating_add(state.room_bytes(&self.shared)) >= needed
    }

    /// The size of the records that would delete every key.
    pub fn deletion_bytes(&self) -> u64 {
        self.shared.readable().index.deletion_bytes()
    }

    /// The free space that cleaning a segment needs.
    pub fn cleaning_bytes(&self) -> u64 {
        self.shared.cleaning_bytes.load(Ordering::Relaxed)
    }

    /// The space that is left on the disk.
    pub fn free_bytes(&self) -> u64 {
        self.shared.directory.free_bytes().unwrap_or(u64::MAX)
    }

    /// The size of the file system, if it has one.
    pub fn capacity_bytes(&self) -> Option<u64> {
        self.shared.directory.capacity_bytes()
    }

    /// Whether another directory is on the same file system.
    pub fn shares_disk_with(&self, other: &Path) -> bool {
        let device = |path: &Path| fs::metadata(path).ok().map(|it| it.dev());
        device(&self.shared.directory.path("")).is_some_and(|own| device(other) == Some(own))
    }

    /// The log's disk usage.
    pub fn usage(&self) -> Usage {
        let state = self.shared.lock();
        Usage {
            segments: state.segments.len(),
            written_bytes: state.written_bytes(&self.shared),
            live_bytes: self.live_bytes(),
        }
    }

    /// The size of the live records, in bytes.
    pub fn live_bytes(&self) -> u64 {
        self.shared.readable().index.live_bytes()
    }

    /// The size of the segments and their index files, excluding preallocated space.
    pub fn allocated_bytes(&self) -> u64 {
        self.shared.lock().sizes.values().map(|it| it.used_bytes + it.index_bytes).sum()
    }
}
