//! Cleaning: the live records of a segment are written again at the end of the log, and once they
//! are durable there the segment is removed. Each call of `clean` does one bounded step: it
//! searches for live records, moves them, waits for older read views to end, saves the segment's
//! deletes, or removes the segment.
//!
//! A *segment* is one of the storage engine's append-only files, and is *sealed* once it takes no
//! more writes. Its deletes may cancel puts in older segments, so unless it is the oldest, they are
//! saved in a *deletes file*. Its *summary* (`Unindexed`) lists its puts and deletes. `policy.rs`
//! chooses the segment. `is_planted!` guards a deliberate bug that only tests can enable.

use std::sync::atomic::Ordering;
use std::vec::IntoIter;

use bytes::Bytes;
use identity::is_planted;

use super::policy::{CleaningStats, Pressure, Segment};
use super::stage::{Cleaning, Stage};
use super::{CHUNK_BYTES, Done, Maintenance, RESERVE_BYTES, Search};
use crate::engine::append::NoSpace;
use crate::engine::error::{Corruption, Error};
use crate::engine::format::frame::{HEADER_BYTES, PHYSICAL_SECTOR};
use crate::engine::format::record::Change;
use crate::engine::format::segment::{Expected, SegmentCorruption};
use crate::engine::format::segment_index::{Unindexed, Writer};
use crate::engine::format::{segment, segment_index};
use crate::engine::index::{Garbage, Index, Put};

/// The most bytes copied per step. Commits share a synced write with the copies, and wait for them.
const MOVED_BYTES: usize = 128 << 10;

/// Urgent cleaning syncs only after this many bytes.
const URGENT_SYNC_BYTES: usize = 1 << 20;

/// How many records are looked up under one lock, which blocks writers.
const MAX_LOOKED_AT: usize = 1_000;

/// The search pauses after finding `segment_bytes / SEGMENT_BYTES_PER_FOUND` records, so that they
/// can be moved. This bounds their memory, yet they are dense enough to be read together.
const SEGMENT_BYTES_PER_FOUND: u32 = 4 << 10;
/// The records found are moved sooner if their keys reach this total size.
const MAX_FOUND_KEY_BYTES: usize = 1 << 20;

impl Maintenance {
    /// Collects the segment sizes and disk space from which the policy decides what to clean.
    pub(super) fn stats(&self) -> CleaningStats {
        let (free_bytes, segment_bytes) = (self.free_bytes(), u64::from(self.shared.segment_bytes));
        let wanted_bytes = self.shared.wanted_bytes.load(Ordering::Relaxed);
        let deletes_bytes = self.deletes.values().sum();
        let state = self.shared.lock();
        let index = &self.shared.readable().index;
        // One segment each for the reserve, for the copies of a cleaning, and for writers
        // meanwhile.
        let ample_bytes = RESERVE_BYTES + 3 * segment_bytes + index.deletion_bytes();
        let pressure = match self.shared.is_full.load(Ordering::Relaxed) {
            true => Pressure::Full,
            false if free_bytes < ample_bytes.max(wanted_bytes) => Pressure::Short,
            false => Pressure::None,
        };
        let segment = |number: u32| Segment {
            number,
            live_bytes: index.live_bytes_in(number),
            sizes: state.sizes.get(&number).copied().unwrap_or_default(),
        };
        let sealed = state.segments.range(..state.durable_segment);
        let unused_bytes = free_bytes.saturating_add(state.room_bytes(&self.shared));
        CleaningStats {
            segment_bytes,
            sealed: sealed.map(|(number, _)| segment(*number)).collect(),
            active: segment(state.durable_segment),
            live_bytes: index.live_bytes(),
            deletes_files: self.deletes.len(),
            deletes_bytes,
            pressure,
            available_bytes: unused_bytes.saturating_sub(state.ahead_bytes(&self.shared)),
            free_bytes,
            is_upgraded: self.manifest.is_upgraded,
            is_idle: state.is_idle(),
            thorough_upto: state.cleans_upto.or(state.is_resting().then_some(u32::MAX)),
            has_spare: self.spare.is_some(),
            has_cleaned_oldest: self.has_cleaned_oldest,
        }
    }

    /// The free space needed to clean the sealed (no longer written) segment with most live data.
    /// That is the size of its copies plus the space that is always preallocated ahead of writers,
    /// minus the space that is preallocated already.
    pub fn cleaning_bytes(&self) -> u64 {
        let state = self.shared.lock();
        let index = &self.shared.readable().index;
        let sealed = state.segments.range(..state.durable_segment);
        let most = sealed.map(|(number, _)| index.live_bytes_in(*number)).max();
        let Some(live_bytes) = most else { return 0 };
        let copied_bytes = live_bytes.min(self.shared.segment_bytes.into());
        (copied_bytes + state.ahead_bytes(&self.shared))
            .saturating_sub(state.room_bytes(&self.shared))
    }

    /// Continues cleaning a segment, or begins if that is due.
    pub fn clean(&mut self) -> Result<Done, Error> {
        let done = match self.cleaning.take() {
            Some(cleaning) => self.continue_cleaning(cleaning),
            None => self.begin_cleaning(),
        };
        self.shared.lock().cleaning = self.cleaning.as_ref().map(|cleaning| cleaning.segment);
        done
    }

    fn begin_cleaning(&mut self) -> Result<Done, Error> {
        let stats = self.stats();
        let Some(segment) = stats.choose() else {
            // Nothing can be cleaned, so drop any request for space. `has_space_for` may ask again.
            self.shared.wanted_bytes.store(0, Ordering::Relaxed);
            let requested = stats.thorough_upto;
            let done = self.seal_if_due(stats)?;
            // A request for thorough cleaning is complete, unless a newer one arrived meanwhile.
            if done == Done::Nothing {
                self.shared.lock().cleans_upto.take_if(|upto| Some(*upto) == requested);
            }
            return Ok(done);
        };
        // Finish the segment's index file first: its writer has taken the summary that is needed
        // here.
        if self.indexing.as_ref().is_some_and(|indexing| indexing.search.segment == segment) {
            return self.make_index_file();
        }
        let is_oldest = segment == self.manifest.first;
        let live_bytes = self.shared.readable().index.live_bytes_in(segment);
        // The oldest segment needs no deletes file. Without live records, it needs no summary at
        // all.
        let mut content = if is_oldest && live_bytes == 0 { None } else { self.recall(segment) };
        let search = Search::new(segment, content.as_mut().and_then(|it| it.puts.take()));
        let deletes = match content {
            _ if is_oldest => None,
            Some(content) => Some(content),
            None => Some(self.rescan(segment)?),
        };
        let gain_bytes = stats.segment_bytes.saturating_sub(live_bytes);
        let stage = self.search(search, Vec::new());
        self.cleaning = Some(Cleaning { segment, gain_bytes, deletes, stage });
        self.has_cleaned_oldest = is_oldest;
        Ok(Done::Step)
    }

    fn continue_cleaning(&mut self, mut cleaning: Cleaning) -> Result<Done, Error> {
        let (segment, oldest_view) = (cleaning.segment, self.shared.readable().index.oldest_view());
        cleaning.stage = match cleaning.stage {
            Stage::Searching(search, found) => self.search(search, found),
            Stage::Moving(search, mut puts) if puts.len() > 0 => {
                self.move_some(&mut puts)?;
                Stage::Moving(search, puts)
            }
            Stage::Moving(search, _) if !search.is_over() => self.search(search, Vec::new()),
            Stage::Moving(..) => {
                // Sync before removing the segment: the copies, and the changes that replaced its
                // other records, must be durable.
                if !is_planted!(RemovedTooEarly) {
                    self.shared.sync(None)?;
                }
                let _state = self.shared.lock();
                let index = &self.shared.readable().index;
                assert_eq!(index.live_bytes_in(segment), 0, "segment {segment} has live records");
                // Views from this one on see only live records, so they never read the segment.
                // Older views may still read its overwritten records, and the next stage waits.
                Stage::Emptied(index.current_view())
            }
            Stage::Emptied(view) if oldest_view < view => {
                self.cleaning = Some(cleaning);
                return Ok(Done::Blocked);
            }
            Stage::Emptied(_) => match cleaning.deletes.take() {
                Some(deletes) => Stage::SavingDeletes(self.begin_deletes(segment, deletes)?),
                None => Stage::Removable,
            },
            Stage::SavingDeletes(file) => {
                self.save_deletes(segment, file)?.map_or(Stage::Removable, Stage::SavingDeletes)
            }
            Stage::Removable => {
                self.remove_segment(segment)?;
                self.shared.lock().throttle.note_freed(cleaning.gain_bytes);
                return Ok(Done::Step);
            }
        };
        self.cleaning = Some(cleaning);
        Ok(Done::Step)
    }

    /// Seals the active segment early, so that it can be cleaned, if the policy asks for that.
    fn seal_if_due(&mut self, stats: CleaningStats) -> Result<Done, Error> {
        // Count only free disk space: sealing gives up the active segment's preallocated room.
        let Some(available_bytes) = self.free_bytes().checked_sub(RESERVE_BYTES / 4) else {
            return Ok(Done::Nothing);
        };
        let active = stats.active.number;
        let is_due = CleaningStats { available_bytes, ..stats }.needs_seal();
        let mut state = self.shared.lock();
        if !is_due || state.segment != active {
            return Ok(Done::Nothing);
        }
        state.seal(&self.shared);
        drop(state);
        // Write an empty frame: a segment counts as sealed once the next one has a durable frame.
        self.append_copies(&[], &[])?;
        self.shared.sync(None).map(|()| Done::Step)
    }

    /// Loads a segment's summary from memory or from its index file.
    fn recall(&self, segment: u32) -> Option<Unindexed> {
        let remembered = self.shared.lock().unindexed.get(&segment).cloned();
        remembered.or_else(|| {
            let file = segment_index::read(&*self.shared.directory, self.shared.log_id, segment)?;
            file.content(self.shared.segment_bytes)
        })
    }

    /// Rebuilds a segment's summary by reading its frames.
    fn rescan(&self, segment: u32) -> Result<Unindexed, Error> {
        let (log_id, segment_bytes) = self.shared.dimensions();
        let state = self.shared.lock();
        let (file, sizes) = (state.segments[&segment].clone(), state.sizes[&segment]);
        drop(state);
        let mut content = Unindexed::new(segment_bytes);
        let mut expected = Expected { log_id, segment, before: None };
        let visit = |change: &Change<'_>, place| content.push(change, place, None);
        let flaw = match segment::scan(&*file, segment_bytes, &mut expected, visit) {
            Ok(scan) if u64::from(scan.end) == sizes.used_bytes => {
                content.scan = scan;
                return Ok(content);
            }
            Ok(scan) => (scan.end, "frames are missing".into()),
            Err(flaw) => flaw,
        };
        Err(self.fail_segment(segment, flaw))
    }

    /// Adds a segment's next removals to the index file or deletes file that `writer` is writing.
    pub(super) fn read_removals(&self, segment: u32, writer: &mut Writer) -> Result<(), Error> {
        let file = self.shared.lock().segments[&segment].clone();
        writer.read_removals(&*file, CHUNK_BYTES).map_err(|flaw| self.fail_segment(segment, flaw))
    }

    fn fail_segment(&self, segment: u32, (offset, why): SegmentCorruption) -> Error {
        let path = self.shared.directory.path(&segment::name(segment));
        let damage = Corruption { path, offset: offset.into(), sequence: None, why };
        self.shared.fail(Error::Damaged(damage))
    }

    fn search(&self, mut search: Search, mut found: Vec<Put>) -> Stage {
        found.extend(search.advance(&self.shared));
        let max_found = (self.shared.segment_bytes / SEGMENT_BYTES_PER_FOUND).max(8) as usize;
        let key_bytes: usize = found.iter().map(|(_, key, _)| key.len()).sum();
        if !search.is_over() && found.len() < max_found && key_bytes < MAX_FOUND_KEY_BYTES {
            return Stage::Searching(search, found);
        }
        // Read the records in disk order.
        found.sort_unstable_by_key(|(.., place)| place.offset);
        Stage::Moving(search, found.into_iter())
    }

    /// Copies the next records that are still live.
    fn move_some(&mut self, puts: &mut IntoIter<Put>) -> Result<(), Error> {
        let segment_bytes = self.shared.segment_bytes as usize;
        let max_bytes = (segment_bytes / 8).clamp(PHYSICAL_SECTOR, MOVED_BYTES).min(segment_bytes);
        let mut size_bytes = HEADER_BYTES;
        let fitting = puts.as_slice().iter().take(MAX_LOOKED_AT).take_while(|(.., place)| {
            size_bytes += place.bytes as usize;
            size_bytes <= max_bytes
        });
        let count = fitting.count().max(1);
        let state = self.shared.lock();
        let readable = self.shared.readable();
        let chosen: Vec<Put> = puts.take(count).filter(|put| readable.index.is_live(put)).collect();
        drop(readable);
        drop(state);
        if chosen.is_empty() {
            return Ok(());
        }
        let values = self.shared.read(chosen.iter().map(|(.., place)| *place))?;
        let sequence = self.append_copies(&chosen, &values)?;
        let mut state = self.shared.lock();
        state.throttle.note_copied(chosen.iter().map(|(.., place)| u64::from(place.bytes)).sum());
        // Postpone the sync if cleaning is urgent or no writer is active, to copy more per sync.
        let may_wait =
            (self.is_urgent || state.is_idle()) && state.unwritten_bytes() < URGENT_SYNC_BYTES;
        drop(state);
        if may_wait || is_planted!(RemovedTooEarly) {
            return Ok(());
        }
        self.shared.sync(Some(sequence))
    }

    /// Appends those `puts` that are still live, and returns their frame's sequence number.
    fn append_copies(&mut self, puts: &[Put], values: &[Bytes]) -> Result<u64, Error> {
        loop {
            let mut state = self.shared.lock();
            let readable = self.shared.readable();
            let live = puts.iter().zip(values).filter(|(put, _)| readable.index.is_live(put));
            let changes: Vec<Change<'_>> = live
                .map(|((space, key, _), value)| Change::Put { space: *space, key, value })
                .collect();
            drop(readable);
            let appended = state.append(&changes, &[], self.shared.dimensions());
            if let Ok((_, places)) = &appended {
                let relocate = |index: &mut Index, put: &Change<'_>, place, _: &mut Garbage| {
                    index.relocate(put, place);
                    None
                };
                self.shared.publish_appended(&mut state, (&changes, places), |_, _| (), relocate);
            }
            drop(state);
            match appended {
                Ok((sequence, _)) => return Ok(sequence),
                // The preallocated space is used up. `true` forces more to be allocated.
                Err(NoSpace) => self.make_room(true)?,
            };
        }
    }
}
