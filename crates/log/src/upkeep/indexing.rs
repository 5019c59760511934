//! Index files get their puts from the index in memory, a piece at a time. To read the whole
//! segment again would take a tenth of a second, on all nodes of a cluster at the same moment.

use std::io;
use std::sync::atomic::Ordering;

use super::{Done, Indexing, PIECE_BYTES, Search, Upkeep, is_full};
use crate::error::Error;
use crate::planted::Bug;
use crate::record::Change;
use crate::segment_index::{self, Writer};

impl Upkeep {
    /// Goes on with an index file, or begins the next one that is due.
    pub fn make_index_file(&mut self) -> Result<Done, Error> {
        self.index_segment_with(0)
    }

    /// The same while cleaning is urgent: only for segments that it is unlikely to remove soon.
    pub fn index_lasting_segment(&mut self) -> Result<Done, Error> {
        self.index_segment_with(u64::from(self.shared.segment_bytes) / 4)
    }

    fn index_segment_with(&mut self, min_live_bytes: u64) -> Result<Done, Error> {
        let begun = self.indexing.as_ref().map(|indexing| indexing.search.segment);
        let Some(segment) = begun.or_else(|| self.next_to_index(min_live_bytes)) else {
            return Ok(Done::Nothing);
        };
        if let Err(error) = self.index_some(segment) {
            // Where the log itself has failed, that is the error to tell.
            self.shared.check()?;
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
    fn next_to_index(&self, min_live_bytes: u64) -> Option<u32> {
        let state = self.shared.lock();
        let mut sealed = state.unindexed.range(..state.durable_segment).map(|(number, _)| *number);
        let live_bytes_in = |number| self.shared.readable().index.live_bytes_in(number);
        let segment = sealed.find(|number| live_bytes_in(*number) >= min_live_bytes)?;
        let is_sealed_alone = state.segments.range(..state.durable_segment).nth(1).is_none();
        drop(state);
        self.check_space().ok()?;
        // It would go with its segment. A start before that reads one segment more.
        (!is_sealed_alone || !self.census().has_excess_garbage()).then_some(segment)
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
        } else if writer.lacks_removals() {
            self.read_removals(segment, &mut writer).map_err(io::Error::other)?;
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

    /// Fails when another piece would take space that is kept free or promised.
    fn check_space(&self) -> io::Result<()> {
        let promised_bytes = self.shared.promised_bytes.load(Ordering::Relaxed);
        let needed_bytes = self.reserved_bytes() + PIECE_BYTES as u64;
        match self.free_bytes() < needed_bytes.saturating_add(promised_bytes) {
            true => Err(io::ErrorKind::StorageFull.into()),
            false => Ok(()),
        }
    }
}
