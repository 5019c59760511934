//! Cleaning: the oldest segment is emptied and removed.
//!
//! Its records that still count are written again at the end of the log, and once they are
//! durable there the segment goes. Removals in it are of no more use then, since no older put
//! is left.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::{Cleaning, Done, Put, RESERVE_BYTES, SPARE, Search, Spare, Upkeep};
use crate::error::Error;
use crate::index::{Index, Place};
use crate::planted::Bug;
use crate::record::Change;
use crate::segment;
use crate::segment_index;
use crate::shared::NoRoom;

/// The bytes that are moved at once: they are written with what others wait for.
const MOVED_BYTES: u64 = 128 << 10;

/// How many records are looked up at once: all others wait for that.
const MAX_LOOKED_AT: usize = 1_000;

#[derive(PartialEq)]
enum Due {
    No,
    /// Little was written behind it: the next writes may replace most of what counts in it.
    AfterMoreWrites,
    Now,
}

impl Upkeep {
    /// When the oldest segment is to be emptied: if the sealed ones take more than twice what
    /// counts in the log; on a disk that is nearly full, if there is a segment to be won.
    fn cleaning_due(&self) -> Due {
        let segment_bytes = u64::from(self.shared.segment_bytes);
        let wanted_bytes = self.shared.wanted_bytes.load(Ordering::Relaxed);
        let is_short = self.free_bytes() < (RESERVE_BYTES + 2 * segment_bytes).max(wanted_bytes);
        let state = self.shared.lock();
        let sealed = u64::from(state.durable_segment.saturating_sub(self.manifest.first));
        let live_bytes = state.index.live_bytes();
        // Frames do not fill their last sectors, nor segments their ends: a sixteenth
        // is more than that.
        let least_bytes = segment_bytes + live_bytes / 16;
        let spare_bytes = if is_short { live_bytes.min(least_bytes) } else { live_bytes };
        if sealed * segment_bytes <= live_bytes + spare_bytes {
            Due::No
        } else if !is_short && sealed == 1 && u64::from(state.offset) < 2 * live_bytes {
            Due::AfterMoreWrites
        } else {
            Due::Now
        }
    }

    /// Whether the oldest segment is emptied, now or after some more writes.
    pub fn is_first_to_be_emptied(&self) -> bool {
        self.cleaning_due() != Due::No
    }

    /// Goes on with emptying the oldest segment, or begins if that is due.
    pub fn clean(&mut self) -> Result<Done, Error> {
        match self.cleaning.take() {
            None if self.cleaning_due() != Due::Now => {
                // Who still needs it asks again.
                self.shared.wanted_bytes.store(0, Ordering::Relaxed);
                return Ok(Done::Nothing);
            }
            None if self.free_bytes() < self.cleaning_bytes() => return Ok(Done::Nothing),
            None => self.cleaning = Some(self.search(Search::new(self.manifest.first), Vec::new())),
            Some(Cleaning::Searching(search, found)) => {
                self.cleaning = Some(self.search(search, found));
            }
            Some(Cleaning::Moving(mut puts)) => {
                if self.move_some(&mut puts)? {
                    self.cleaning = Some(Cleaning::Moving(puts));
                } else {
                    // What replaced the records that did not count must last too.
                    if self.shared.directory.bug() != Some(Bug::RemovedTooEarly) {
                        self.shared.sync(None)?;
                    }
                    self.cleaning = Some(Cleaning::Emptied(self.shared.lock().index.newest_view()));
                }
            }
            Some(Cleaning::Emptied(view)) => {
                if self.shared.lock().index.oldest_view() <= view {
                    self.cleaning = Some(Cleaning::Emptied(view));
                    return Ok(Done::Nothing);
                }
                self.remove_first()?;
            }
        }
        Ok(Done::Step)
    }

    /// The space that it takes to empty the oldest segment, if the log has gone on behind it:
    /// what counts in it is written again before the file goes.
    pub fn cleaning_bytes(&self) -> u64 {
        let state = self.shared.lock();
        if state.durable_segment <= self.manifest.first {
            return 0;
        }
        let live_bytes = state.index.live_bytes_in(self.manifest.first);
        let ahead_bytes = state.ahead_bytes(&self.shared);
        (live_bytes + ahead_bytes).saturating_sub(state.room_bytes(&self.shared))
    }

    fn search(&self, mut search: Search, mut found: Vec<Put>) -> Cleaning {
        found.extend(search.advance(&self.shared));
        if !search.is_over() {
            return Cleaning::Searching(search, found);
        }
        // As they lie on the disk.
        found.sort_unstable_by_key(|(.., place)| place.offset);
        Cleaning::Moving(found.into_iter())
    }

    /// Writes the next records that still count again. False when there are no more.
    fn move_some(&mut self, puts: &mut std::vec::IntoIter<Put>) -> Result<bool, Error> {
        let end = puts.len().saturating_sub(MAX_LOOKED_AT);
        let state = self.shared.lock();
        let mut size_bytes = 0;
        let mut chosen = Vec::new();
        while size_bytes < MOVED_BYTES
            && puts.len() > end
            && let Some((space, key, place)) = puts.next()
        {
            if state.index.get(None, space, &key) == Some(place) {
                size_bytes += u64::from(place.bytes);
                chosen.push((space, key, place));
            }
        }
        drop(state);
        if chosen.is_empty() {
            return Ok(puts.len() > 0);
        }
        let values: Vec<Vec<u8>> =
            chosen.iter().map(|(.., place)| self.shared.read(*place)).collect::<Result<_, _>>()?;
        let moved = chosen.iter().zip(&values).map(|((space, key, place), value)| {
            (Change::Put { space: *space, key, value }, *place)
        });
        let moved: Vec<(Change<'_>, Place)> = moved.collect();
        loop {
            let mut state = self.shared.lock();
            // Others may have changed them in the meantime.
            let is_live = |(change, place): &&(Change<'_>, Place)| match *change {
                Change::Put { space, key, .. } => state.index.get(None, space, key) == Some(*place),
                _ => false,
            };
            let changes: Vec<Change<'_>> =
                moved.iter().filter(is_live).map(|(change, _)| *change).collect();
            let appended = state.append(&changes, self.shared.dimensions(), Index::relocate);
            drop(state);
            match appended {
                Ok(_) if self.shared.directory.bug() == Some(Bug::RemovedTooEarly) => {
                    return Ok(true);
                }
                Ok(sequence) => return self.shared.sync(Some(sequence)).map(|()| true),
                Err(NoRoom) => self.make_room(true)?,
            };
        }
    }

    /// Removes the oldest segment, in which nothing counts any more.
    fn remove_first(&mut self) -> Result<(), Error> {
        let number = self.manifest.first;
        self.manifest.first += 1;
        self.write_manifest()?;
        let mut state = self.shared.lock();
        let file = state.segments.remove(&number).expect("the first one is there");
        state.index.forget_segment(number);
        state.unindexed.remove(&number);
        drop(state);
        self.indexing.take_if(|indexing| indexing.search.segment == number);
        let directory = &*self.shared.directory;
        let (index, segment) = (segment_index::name(number), segment::name(number));
        let failed = |name: &str, error| Error::io(directory.path(name), "removing it", &error);
        match directory.remove(&index) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                return Err(failed(&index, error));
            }
            _ => {}
        }
        // Nobody gets hold of it any more. Who reads from it yet must find what was there.
        if self.spare.is_none() && Arc::strong_count(&file) == 1 {
            directory.rename(&segment, SPARE).map_err(|error| failed(&segment, error))?;
            self.spare = Some(Spare { file, zeros_end: 0 });
            return Ok(());
        }
        directory.remove(&segment).map_err(|error| failed(&segment, error))
    }
}
