//! Writes index files, which list a segment's keys so that startup need not read the segment. The
//! keys come from memory, and are written in chunks. Rereading the whole segment would take a tenth
//! of a second, on all nodes of a cluster at the same moment.
//!
//! A *segment* is one of the storage engine's append-only files, and is *sealed* once it takes no
//! more writes. *Cleaning* copies a segment's live records and removes it. `Maintenance::tidy`
//! calls in here for one bounded step at a time. `is_planted!` guards a deliberate bug that only
//! tests can enable.

use std::io;
use std::sync::atomic::Ordering;

use identity::is_planted;

use super::{CHUNK_BYTES, Done, Indexing, Maintenance, Search, is_full};
use crate::engine::error::Error;
use crate::engine::format::record::Change;
use crate::engine::format::segment_index;
use crate::engine::format::segment_index::Writer;

impl Maintenance {
    /// Continues writing an index file, or begins the next one that is due.
    pub fn make_index_file(&mut self) -> Result<Done, Error> {
        self.index_segment_with(0)
    }

    /// Continues or begins an index file, but begins none for a segment that is less than a quarter
    /// live, because urgent cleaning is likely to remove it soon.
    pub fn index_lasting_segment(&mut self) -> Result<Done, Error> {
        self.index_segment_with(u64::from(self.shared.segment_bytes) / 4)
    }

    fn index_segment_with(&mut self, min_live_bytes: u64) -> Result<Done, Error> {
        let begun = self.indexing.as_ref().map(|indexing| indexing.search.segment);
        let Some(segment) = begun.or_else(|| self.next_to_index(min_live_bytes)) else {
            return Ok(Done::Nothing);
        };
        if let Err(error) = self.index_some(segment) {
            // If the log itself has failed, report that error.
            self.shared.check()?;
            // Remove the partial file. It only saves time: without it, startup reads the segment.
            let name = segment_index::name(segment);
            let _ = self.shared.directory.remove(&name);
            if !is_full(&error) {
                return Err(Error::io(self.shared.directory.path(&name), "writing it", &error));
            }
        }
        Ok(Done::Step)
    }

    /// The oldest sealed segment that needs an index file, if there is space for one.
    fn next_to_index(&self, min_live_bytes: u64) -> Option<u32> {
        let state = self.shared.lock();
        let mut sealed = state.unindexed.range(..state.durable_segment).map(|(number, _)| *number);
        let live_bytes_in = |number| self.shared.readable().index.live_bytes_in(number);
        let segment = sealed.find(|number| live_bytes_in(*number) >= min_live_bytes)?;
        let is_sealed_alone = state.segments.range(..state.durable_segment).nth(1).is_none();
        drop(state);
        self.check_space().ok()?;
        // If the only sealed segment will soon be cleaned, skip it. At worst, startup scans it.
        (!is_sealed_alone || !self.stats().has_excess_garbage()).then_some(segment)
    }

    /// Takes one step: writes a full chunk, or collects the segment's removals, then its live puts,
    /// and at last completes the file.
    fn index_some(&mut self, segment: u32) -> io::Result<()> {
        let Indexing { mut search, mut writer, file } = match self.indexing.take() {
            Some(indexing) => indexing,
            None => self.begin_index(segment)?,
        };
        if writer.unwritten_bytes() >= CHUNK_BYTES {
            self.check_space()?;
            writer.write(&*file, CHUNK_BYTES)?;
            file.sync()?;
        } else if writer.lacks_removals() {
            self.read_removals(segment, &mut writer).map_err(io::Error::other)?;
        } else if !search.is_over() {
            for (space, key, place) in search.advance(&self.shared) {
                writer.push(&Change::Put { space, key: &key, value: &[] }, place);
            }
        } else {
            // Sync the log and update the manifest first. The file omits overwritten puts, so if
            // their replacements were lost unnoticed, a key could revert to an even older value.
            if !is_planted!(IndexedTooEarly) {
                self.shared.sync(None).and_then(|()| self.mark()).map_err(io::Error::other)?;
            }
            self.check_space()?;
            let index_bytes = writer.finish(&*file)?;
            self.shared.lock().sizes.entry(segment).or_default().index_bytes = index_bytes;
            return Ok(());
        }
        self.indexing = Some(Indexing { search, writer, file });
        Ok(())
    }

    fn begin_index(&self, segment: u32) -> io::Result<Indexing> {
        let mut unindexed =
            self.shared.lock().unindexed.remove(&segment).expect("it is the next one");
        Ok(Indexing {
            search: Search::new(segment, unindexed.puts.take()),
            writer: Writer::new(self.shared.log_id, segment, unindexed),
            file: self.shared.directory.create(&segment_index::name(segment))?,
        })
    }

    /// Fails if another chunk would use space that is reserved or set aside for a caller.
    fn check_space(&self) -> io::Result<()> {
        let promised_bytes = self.shared.promised_bytes.load(Ordering::Relaxed);
        let needed_bytes = self.reserved_bytes() + CHUNK_BYTES as u64;
        match self.free_bytes() < needed_bytes.saturating_add(promised_bytes) {
            true => Err(io::ErrorKind::StorageFull.into()),
            false => Ok(()),
        }
    }
}
