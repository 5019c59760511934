//! The last steps of cleaning (`cleaning.rs`): removes a *segment*, one of the storage engine's
//! append-only files, once it has no live records. The keys that it deleted must not reappear when
//! startup replays the older segments.
//!
//! The oldest segment is dropped from the manifest, with the deletes files directly after it, since
//! no older put remains. Any other segment is replaced by a [file of its
//! deletes](crate::engine::format::deletes).
//!
//! The *manifest* is the file that lists the segments. A removed segment's file may be kept as the
//! *spare*, for reuse. `is_planted!` guards a deliberate bug that only tests can enable.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use identity::is_planted;

use super::stage::DeletesFile;
use super::{CHUNK_BYTES, Maintenance, RecycledFile, SPARE, TEMPORARY, failed};
use crate::engine::error::Error;
use crate::engine::format::segment_index::Unindexed;
use crate::engine::format::{deletes, segment, segment_index};

impl Maintenance {
    /// Starts a segment's deletes file under a temporary name. `content` lists its deletes.
    pub(super) fn begin_deletes(
        &mut self,
        segment: u32,
        mut content: Unindexed,
    ) -> Result<DeletesFile, Error> {
        // Record the log's durable end in the manifest first, so that a loss of the frames that
        // replace the segment's puts is detected.
        self.mark()?;
        let directory = &*self.shared.directory;
        // Keep a delete only if an older segment that still exists may hold a put of its key.
        let older =
            BTreeSet::from_iter(self.shared.lock().segments.range(..segment).map(|it| *it.0));
        content.retain_removals(|segments| older.range(segments).next().is_some());
        if is_planted!(DeletesDropped) {
            content.scan = std::mem::replace(&mut content, Unindexed::new(0)).scan;
        }
        let file = directory.create(TEMPORARY).map_err(|it| failed(directory, TEMPORARY, &it))?;
        Ok(DeletesFile { writer: deletes::writer(self.shared.log_id, segment, content), file })
    }

    /// Writes the next chunk. Returns `None` once the file is durable under its name.
    pub(super) fn save_deletes(
        &mut self,
        segment: u32,
        DeletesFile { mut writer, file }: DeletesFile,
    ) -> Result<Option<DeletesFile>, Error> {
        let (directory, name) = (&*self.shared.directory, deletes::name(segment));
        let failed = |error| failed(directory, &name, &error);
        if writer.unwritten_bytes() > CHUNK_BYTES {
            writer.write(&*file, CHUNK_BYTES).and_then(|()| file.sync()).map_err(failed)?;
            return Ok(Some(DeletesFile { writer, file }));
        }
        if writer.lacks_removals() {
            self.read_removals(segment, &mut writer)?;
            return Ok(Some(DeletesFile { writer, file }));
        }
        let size_bytes = writer.finish(&*file).map_err(failed)?;
        directory.rename(TEMPORARY, &name).map_err(failed)?;
        if !is_planted!(DeletesNotSynced) {
            let failed = |error| Error::io(directory.path(&name), "a write or fsync", &error);
            directory.sync().map_err(|error| self.shared.fail(failed(error)))?;
        }
        self.deletes.insert(segment, size_bytes);
        Ok(None)
    }

    /// Removes a segment that is the oldest or has its deletes file.
    pub(super) fn remove_segment(&mut self, number: u32) -> Result<(), Error> {
        if number == self.manifest.first {
            let next = self.shared.lock().segments.keys().nth(1).copied();
            self.manifest.first = next.expect("a sealed segment has a successor");
            self.write_segment_range()?;
        }
        let mut state = self.shared.lock();
        let file = state.segments.remove(&number).expect("the segment exists");
        let mut readable = self.shared.readable_mut(&state);
        readable.files.remove(&number);
        readable.index.forget_segment(number);
        drop(readable);
        state.unindexed.remove(&number);
        state.sizes.remove(&number);
        drop(state);
        self.indexing.take_if(|indexing| indexing.search.segment == number);
        let directory = &*self.shared.directory;
        let failed = |name: &str, error| Error::io(directory.path(name), "removing it", &error);
        let obsolete = self.deletes.extract_if(..self.manifest.first, |_, _| true);
        let obsolete = obsolete.map(|(number, _)| deletes::name(number));
        for name in obsolete.chain([segment_index::name(number)]) {
            if let Err(error) = directory.remove(&name)
                && error.kind() != io::ErrorKind::NotFound
            {
                return Err(failed(&name, error));
            }
        }
        let name = segment::name(number);
        // No new reader can get the file. Reuse it only if no existing reader holds it.
        if self.spare.is_none() && Arc::strong_count(&file) == 1 {
            directory.rename(&name, SPARE).map_err(|error| failed(&name, error))?;
            self.spare = Some(RecycledFile { file, zeros_end: 0 });
            return Ok(());
        }
        directory.remove(&name).map_err(|error| failed(&name, error))
    }
}
