//! What a node has stored that does not run.

use std::fs;
use std::path::{Path, PathBuf};

use durable_log::{Contents, RealDirectory};

use super::disk::{lock_directory, not_opened, refuse_former_store};
use super::open_error::{OpenError, failed};
use super::writes::Space;

/// The store of a node that does not run, and cannot start while this is there.
pub struct StoppedStore {
    path: PathBuf,
    directory: RealDirectory,
}

impl StoppedStore {
    /// The store in a directory.
    pub fn open(path: &Path) -> Result<StoppedStore, OpenError> {
        Ok(StoppedStore { path: path.into(), directory: lock_directory(path)? })
    }

    /// Reads every byte, and changes nothing. `None` when there is nothing.
    pub fn verify(&self) -> Result<Option<Contents>, OpenError> {
        refuse_former_store(&self.path)?;
        durable_log::verify(&self.directory).map_err(|error| not_opened(&self.path, error))
    }

    /// Checks it in the same way, and gives each key with its value. False when there is
    /// nothing.
    pub fn dump(&self, mut visit: impl FnMut(Space, &[u8], &[u8])) -> Result<bool, OpenError> {
        refuse_former_store(&self.path)?;
        let dumped = durable_log::dump(&self.directory, |number, key, value| {
            if let Some(space) = Space::of(number) {
                visit(space, key, value);
            }
        });
        dumped.map_err(|error| not_opened(&self.path, error))
    }

    /// Removes its files for good, and then the directory if nothing else is in it.
    pub fn remove(self) -> Result<(), OpenError> {
        refuse_former_store(&self.path)?;
        let destroyed = durable_log::destroy(&self.directory);
        destroyed.map_err(|error| failed(&self.path, "removing it", &error))?;
        // A mount point, a link or a directory with other files stays.
        let _ = fs::remove_dir(&self.path);
        Ok(())
    }
}
