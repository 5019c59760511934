//! Writes a store in format 5 and reads it back.

use std::hash::{Hash, Hasher};
use std::path::{Path, PathBuf};

use storage::{Disk, Durability, Space, StoppedStore, Writes};
use xxhash_rust::xxh3::Xxh3;

use crate::encoding::encode;
use crate::error::Result;

/// Pending writes are committed when they exceed this size.
const BATCH_BYTES: usize = 1 << 20;

pub struct Target {
    path: PathBuf,
    disk: Disk,
    pending: Writes,
    checksum: Checksum,
}

impl Target {
    pub fn create(path: &Path) -> Result<Target> {
        let (disk, pending) = (Disk::open(path)?, Writes::default());
        let mut target = Target { path: path.into(), disk, pending, checksum: Checksum(0) };
        target.put(Space::Owner, b"format", b"5".into())?;
        Ok(target)
    }

    /// Records which member of which cluster the store belongs to.
    pub fn set_owner(&mut self, cluster: &str, role: &str, id: &str) -> Result<()> {
        self.put(Space::Owner, role.as_bytes(), encode(&(cluster, role, id)))
    }

    /// Creates the state that a replica uses until it installs a snapshot.
    pub fn create_state(&self) -> Result<Space> {
        self.disk.create_state(0)?;
        Ok(Space::State(0))
    }

    /// Adds a key, which must not have been added before.
    pub fn put(&mut self, space: Space, key: &[u8], value: Vec<u8>) -> Result<()> {
        self.checksum.add(key, &value);
        self.pending.put(space, key, value);
        if self.pending.size_bytes() > BATCH_BYTES {
            self.disk.commit(std::mem::take(&mut self.pending), Durability::Later)?;
        }
        Ok(())
    }

    /// Syncs and closes the store, then verifies that it holds exactly what was added.
    pub fn finish(self) -> Result<()> {
        self.disk.commit(self.pending, Durability::Now)?;
        drop(self.disk);
        let mut found = Checksum(0);
        StoppedStore::open(&self.path)?.dump(|_, key, value| found.add(key, value))?;
        if found != self.checksum {
            return Err("checksum mismatch in the new store; check the disk".into());
        }
        Ok(())
    }
}

/// A checksum of keys and values that does not depend on their order.
#[derive(PartialEq)]
struct Checksum(u64);

impl Checksum {
    fn add(&mut self, key: &[u8], value: &[u8]) {
        let mut hasher = Xxh3::new();
        (key, value).hash(&mut hasher);
        self.0 = self.0.wrapping_add(hasher.finish());
    }
}
