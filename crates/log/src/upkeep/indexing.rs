//! Index files are made from the index in memory, a piece at a time. To read the segment
//! again would take a tenth of a second, on all nodes of a cluster at the same moment.

use std::io;
use std::sync::atomic::Ordering;

use super::{Done, Indexing, RESERVE_BYTES, Search, Upkeep, is_full};
use crate::error::Error;
use crate::planted::Bug;
use crate::record::Change;
use crate::segment_index::{self, Writer};

/// What is synced at once: the frames of clients wait for the disk meanwhile.
const PIECE_BYTES: usize = 256 << 10;

impl Upkeep {
    /// Goes on with an index file, or begins the next one that is due.
    pub fn make_index_file(&mut self) -> Result<Done, Error> {
        let begun = self.indexing.as_ref().map(|indexing| indexing.search.segment);
        let Some(segment) = begun.or_else(|| self.next_to_index()) else {
            return Ok(Done::Nothing);
        };
        if let Err(error) = self.index_some(segment) {
            // Where the log itself has failed, that is the error to tell.
            self.shared.lock().check()?;
            // It only spares time. Without it the next start reads the segment.
            let name = segment_index::name(segment);
            let _ = self.shared.directory.remove(&name);
            if !is_full(&error) {
                return Err(Error::io(self.shared.directory.path(&name), "writing it", &error));
            }
        }
        Ok(Done::Step)
    }

    /// The oldest segment without an index file, if the log went on behind it and there is space.
    fn next_to_index(&self) -> Option<u32> {
        let state = self.shared.lock();
        let segment = *state.unindexed.range(..state.durable_segment).next()?.0;
        let is_sealed_alone = state.durable_segment == self.manifest.first + 1;
        drop(state);
        self.check_space().ok()?;
        // It would go with its segment. A start before that reads one segment more.
        (!is_sealed_alone || !self.is_first_to_be_emptied()).then_some(segment)
    }

    fn index_some(&mut self, segment: u32) -> io::Result<()> {
        let Indexing { mut search, mut writer, file } = match self.indexing.take() {
            Some(indexing) => indexing,
            None => self.begin_index(segment)?,
        };
        if writer.unwritten_bytes() >= PIECE_BYTES {
            self.check_space()?;
            writer.write(&*file, PIECE_BYTES)?;
            file.sync()?;
        } else if !search.is_over() {
            for (space, key, place) in search.advance(&self.shared) {
                writer.push(&Change::Put { space, key: &key, value: &[] }, place);
            }
        } else {
            // It lacks the puts that were replaced. What replaced them must last, and its loss
            // must show: else a key would get back a value from before this segment.
            if self.shared.directory.bug() != Some(Bug::IndexedTooEarly) {
                self.shared.sync(None).and_then(|()| self.mark()).map_err(io::Error::other)?;
            }
            self.check_space()?;
            return writer.finish(&*file);
        }
        self.indexing = Some(Indexing { search, writer, file });
        Ok(())
    }

    fn begin_index(&self, segment: u32) -> io::Result<Indexing> {
        let unindexed = self.shared.lock().unindexed.remove(&segment).expect("it is the next one");
        Ok(Indexing {
            search: Search::new(segment),
            writer: Writer::new(self.shared.log_id, segment, unindexed),
            file: self.shared.directory.create(&segment_index::name(segment))?,
        })
    }

    /// Fails when another piece would take space that is kept free or promised.
    fn check_space(&self) -> io::Result<()> {
        let promised_bytes = self.shared.promised_bytes.load(Ordering::Relaxed);
        let needed_bytes = RESERVE_BYTES + self.cleaning_bytes() + PIECE_BYTES as u64;
        match self.free_bytes() < needed_bytes.saturating_add(promised_bytes) {
            true => Err(io::ErrorKind::StorageFull.into()),
            false => Ok(()),
        }
    }
}
