//! A node's data directory, which is looked up by its path only once.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use super::files::create_directory;
use super::open_error::{OpenError, failed, unusable};
use crate::engine::RealDirectory;

const STORE: &str = "store";

/// A node's data directory and its `store/`. Each is created and opened on first use. All later
/// uses get that same directory, whatever has happened to its path. Clones share them.
#[derive(Clone)]
pub struct DataDirectory {
    path: PathBuf,
    root: Arc<OnceLock<RealDirectory>>,
    store: Arc<OnceLock<RealDirectory>>,
}

impl DataDirectory {
    /// Names the directory, without creating or opening it yet.
    pub fn new(path: &Path) -> Self {
        DataDirectory { path: path.into(), root: Arc::default(), store: Arc::default() }
    }

    /// The path of the data directory, for messages.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The path of the store's directory, for messages.
    pub fn store_path(&self) -> PathBuf {
        self.path.join(STORE)
    }

    /// The data directory, if something has used it.
    pub fn opened(&self) -> Option<&RealDirectory> {
        self.root.get()
    }

    /// The data directory.
    pub fn root(&self) -> io::Result<&RealDirectory> {
        if let Some(root) = self.root.get() {
            return Ok(root);
        }
        create_directory(&self.path)?;
        let root = RealDirectory::at(&self.path)?;
        Ok(self.root.get_or_init(|| root))
    }

    /// The store's directory.
    pub fn store(&self) -> Result<&RealDirectory, OpenError> {
        if let Some(store) = self.store.get() {
            return Ok(store);
        }
        let path = self.store_path();
        let root = self.root().map_err(|error| unusable(&path, "creating it", &error))?;
        let store = root.create_subdirectory(STORE).map_err(|error| match path.is_dir() {
            true => failed(&path, "opening it", &error),
            false => unusable(&path, "creating it", &error),
        })?;
        Ok(self.store.get_or_init(|| store))
    }
}
