//! The part of the state that the storage thread keeps in memory, so that a plain write
//! does not look for a directory or a TTL on the disk.

use std::collections::BTreeMap;

use kv::tree::{Directory, Kind, Lease};
use kv::{Cache, Key, Record};
use storage::{Disk, StoreError};

use super::rows::{DIRECTORY, lease_tag, named_rows};

/// The size of the record cache, unless the memory limit is low.
pub const CACHE_BYTES: usize = 32 << 20;

/// In-memory copies of rows.
pub struct CachedRows {
    /// Recently used records: reading one from the disk costs more than applying a command.
    pub records: Cache<Record>,
    /// All stored directories.
    pub directories: BTreeMap<String, Directory>,
    /// The sum of [`directory_bytes`] over all stored directories.
    pub directory_bytes: usize,
    /// The stored TTL of every v2 key and directory that has one.
    pub leases: BTreeMap<(Kind, Key), Lease>,
}

impl CachedRows {
    /// Reads the directories and TTLs of the state with this number.
    pub(crate) fn load(disk: &Disk, state: u32) -> Result<Self, StoreError> {
        let view = &disk.view();
        let directories = named_rows(view, state, DIRECTORY, "");
        let directories = directories.map(|row| row.map(|(key, it)| (key.as_str().into(), it)));
        let directories: BTreeMap<String, _> = directories.collect::<Result<_, _>>()?;
        let leases = [Kind::Key, Kind::Directory].into_iter().flat_map(|kind| {
            let rows = named_rows(view, state, lease_tag(kind), "");
            rows.map(move |row| row.map(|(key, lease)| ((kind, key), lease)))
        });
        Ok(CachedRows {
            records: Cache::new(CACHE_BYTES),
            directory_bytes: directories.keys().map(|name| directory_bytes(name)).sum(),
            directories,
            leases: leases.collect::<Result<_, _>>()?,
        })
    }

    /// Frees all copies.
    pub(crate) fn clear(&mut self) {
        self.records = Cache::new(CACHE_BYTES);
        self.directories.clear();
        self.directory_bytes = 0;
        self.leases.clear();
    }

    /// All stored TTLs, from which the expiry timers are started.
    pub fn leases(&self) -> impl Iterator<Item = (Kind, Key, Lease)> {
        self.leases.iter().map(|((kind, key), lease)| (*kind, key.clone(), *lease))
    }
}

/// What a directory counts against the size limit of all directories. Replicas must agree on this.
pub fn directory_bytes(name: &str) -> usize {
    64 + name.len()
}
