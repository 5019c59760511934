//! The storage engine (`Disk`) of a node. An acceptor and a replica on one node share it, so their
//! writes go to the same append-only log and share each fsync.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use service::node::context::Context;
use storage::{DataDirectory, Disk, OpenError, SimulatedDirectory};

use crate::actors::{CorruptionHandler, StoreProblems};
use crate::node::error::StartError;

/// A node's disk, opened on first use.
pub struct NodeDisk {
    context: Arc<Context>,
    pub(crate) corruption: CorruptionHandler,
    directory: PathBuf,
    /// The directories that everything on the node writes to.
    pub(crate) data: DataDirectory,
    /// Whether the node's acceptor or replica has found data from before this start.
    pub(crate) had_data: bool,
    disk: Option<Disk>,
    /// The store in `directory`, if it was open before the node started.
    pub(crate) opened_early: Option<Disk>,
    /// The store problems that this node's acceptor reports to its proposer.
    pub(crate) problems: Arc<StoreProblems>,
}

impl NodeDisk {
    /// Prepares to use `store/` in the data directory, without opening it yet.
    pub fn new(context: Arc<Context>) -> Self {
        let data = DataDirectory::new(&context.config.deployment.data_dir);
        let directory = data.store_path();
        let (corruption, problems, disk, opened_early) = Default::default();
        NodeDisk {
            context,
            corruption,
            directory,
            data,
            had_data: false,
            disk,
            opened_early,
            problems,
        }
    }

    /// Returns the disk, opening it on the first call.
    pub fn get(&mut self) -> Result<Disk, OpenError> {
        match &self.disk {
            Some(disk) => Ok(disk.clone()),
            None => {
                let shared_account = self.context.accountant.shared_account.clone();
                let (directory, early) = (self.data.store()?, self.opened_early.take());
                let disk = early.map_or_else(|| Disk::open_in(directory), Ok)?;
                let disk = disk.with_shared_account(shared_account);
                let corruption = self.corruption.clone();
                disk.on_failure(move |error| corruption.exit("store", error));
                Ok(self.disk.insert(disk).clone())
            }
        }
    }

    /// Replaces the disk with an empty in-memory one, on which the node runs until it is repaired.
    pub fn use_substitute(&mut self) {
        self.had_data = true;
        self.disk = Some(Disk::simulated(&SimulatedDirectory::default(), 64 << 10));
    }

    /// Whether an error from opening the store indicates corruption.
    pub fn is_damage(&self, error: &StartError) -> bool {
        match (&self.disk, error) {
            (Some(opened), _) => opened.log().is_damaged(),
            (None, StartError::ReplicaStore { error, .. } | StartError::Store { error, .. }) => {
                matches!(error, OpenError::Failed { .. } | OpenError::Io { .. })
            }
            (None, _) => false,
        }
    }

    /// The disk, if it has been opened.
    pub fn opened(&self) -> Option<Disk> {
        self.disk.clone()
    }

    /// The store's directory.
    pub fn directory(&self) -> &Path {
        &self.directory
    }
}

impl fmt::Display for NodeDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let full = std::fs::canonicalize(&self.directory);
        let directory = full.as_ref().unwrap_or(&self.directory);
        let age = if self.had_data { "with existing data" } else { "new and empty" };
        write!(f, "{}, {age}", directory.display())
    }
}
