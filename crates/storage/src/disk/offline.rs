//! Offline access to the store of a stopped node.

use std::fs;
use std::path::{Path, PathBuf};

use super::writes::Space;
use super::{lock_directory, not_opened, open_directory, refuse_old_format};
use crate::engine::{Contents, RealDirectory};
use crate::open_error::{OpenError, failed};

/// The store of a stopped node. It is locked, so the node cannot start while this value exists.
pub struct StoppedStore {
    path: PathBuf,
    directory: RealDirectory,
}

impl StoppedStore {
    /// Locks the store in a directory.
    pub fn open(path: &Path) -> Result<StoppedStore, OpenError> {
        Self::open_in(&open_directory(path)?)
    }

    /// Locks the store in a directory that is already open.
    pub fn open_in(directory: &RealDirectory) -> Result<StoppedStore, OpenError> {
        let path = directory.location().into();
        Ok(StoppedStore { path, directory: lock_directory(directory)? })
    }

    /// Verifies every byte without changing anything. Returns `None` if there is no store.
    pub fn verify(&self) -> Result<Option<Contents>, OpenError> {
        refuse_old_format(&self.path)?;
        crate::engine::verify(&self.directory).map_err(|error| not_opened(&self.path, error))
    }

    /// Verifies the store and calls `visit` with each pair. Returns false if there is no store.
    pub fn dump(&self, mut visit: impl FnMut(Space, &[u8], &[u8])) -> Result<bool, OpenError> {
        refuse_old_format(&self.path)?;
        let dumped = crate::engine::dump(&self.directory, |number, key, value| {
            if let Some(space) = Space::of(number) {
                visit(space, key, value);
            }
        });
        dumped.map_err(|error| not_opened(&self.path, error))
    }

    /// Permanently removes the store's files, and then the directory if it is empty.
    pub fn remove(self) -> Result<(), OpenError> {
        refuse_old_format(&self.path)?;
        let destroyed = crate::engine::destroy(&self.directory);
        destroyed.map_err(|error| failed(&self.path, "removing it", &error))?;
        // Ignore an error, so that a mount point, a link or a directory with other files stays.
        let _ = fs::remove_dir(&self.path);
        Ok(())
    }
}
