//! Writes the manifest, which records the log's layout, its segments and how far it is durable.

use std::sync::atomic::Ordering;

use super::{Maintenance, TEMPORARY, is_full};
use crate::engine::error::Error;
use crate::engine::format::manifest::{self, Manifest};

impl Maintenance {
    /// Replaces the manifest by one of the upgraded layout, if that is due and there is space.
    pub(super) fn upgrade(&mut self) -> Result<bool, Error> {
        if self.manifest.is_upgraded || !self.shared.wants_upgrade.load(Ordering::Acquire) {
            return Ok(false);
        }
        self.shared.sync(None)?;
        let directory = &*self.shared.directory;
        let upgraded = Manifest { is_upgraded: true, ..self.manifest };
        let failed = |error| {
            self.shared.fail(Error::io(directory.path(manifest::FILE), "a write or fsync", &error))
        };
        let written = directory.create(TEMPORARY).and_then(|file| {
            upgraded.create(&*file)?;
            directory.rename(TEMPORARY, manifest::FILE).map(|()| file)
        });
        self.manifest_file = match written {
            Err(error) if is_full(&error) || self.shared.notice_lost_files() => return Ok(false),
            written => written.map_err(failed)?,
        };
        directory.sync().map_err(failed)?;
        self.manifest = Manifest { turn: upgraded.turn + 1, ..upgraded };
        self.shared.is_upgraded.store(true, Ordering::Release);
        Ok(true)
    }

    /// Records in the manifest how far the log is durable, and counts the call as one clock tick
    /// for detecting an idle log.
    pub fn mark_periodically(&mut self) -> Result<(), Error> {
        let mut state = self.shared.lock();
        state.idle_marks = state.idle_marks.saturating_add(1);
        (state.quiet_marks, state.committed_bytes) = (state.quiet_marks.saturating_add(1), 0);
        drop(state);
        self.mark()
    }

    /// Records in the manifest how far the log is durable, unless it is up to date.
    pub fn mark(&mut self) -> Result<(), Error> {
        let durable = self.shared.lock().durable;
        if durable > self.manifest.durable { self.write_manifest() } else { Ok(()) }
    }

    /// Records in the manifest which segments exist. The manifest has two copies (*slots*). Opening
    /// an upgraded log may use either slot, so for such a log both are written.
    pub(super) fn write_segment_range(&mut self) -> Result<(), Error> {
        self.write_manifest()?;
        if self.manifest.is_upgraded { self.write_manifest() } else { Ok(()) }
    }

    pub(super) fn write_manifest(&mut self) -> Result<(), Error> {
        let state = self.shared.lock();
        // After a failure, one of the manifest's two slots may be lost. Do not overwrite the other.
        self.shared.check()?;
        assert!(self.manifest.durable <= state.durable, "a durable frame stays durable");
        self.manifest.durable = state.durable;
        drop(state);
        self.manifest.turn += 1;
        self.manifest.write(&*self.manifest_file).map_err(|error| {
            let path = self.shared.directory.path(manifest::FILE);
            let error = Error::io(path, "a write or fsync", &error);
            self.shared.fail(error)
        })
    }
}
