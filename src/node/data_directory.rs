//! Reads from a data directory the `Facts` that decide how a node [starts](crate::identity::start),
//! and makes the file changes that follow. A store that is being replaced is *set aside*: its files
//! move to a subdirectory of `store/`, since `store/` itself may be a mount point or a link.

use std::path::Path;
use std::time::SystemTime;
use std::{fs, io};

use crate::identity::start::{Facts, Record};
use crate::store::sync_directory;

/// The name of the repair record in the data directory. It exists once the member has joined.
pub const REPAIR_RECORD: &str = "repair.json";

/// Inspects a data directory without changing it. A corrupt repair record is read as empty.
pub fn read_facts(data_dir: &Path) -> Facts {
    let read = |name| fs::read(data_dir.join(name)).unwrap_or_default();
    let entries = fs::read_dir(data_dir.join("store")).into_iter().flatten().flatten();
    let directories = entries.filter(|it| it.file_type().is_ok_and(|kind| kind.is_dir()));
    let id = |manifest: Vec<u8>| Some(u64::from_le_bytes(*manifest.get(8..)?.first_chunk()?));
    Facts {
        record: serde_json::from_slice(&read(REPAIR_RECORD)).unwrap_or_default(),
        store_id: id(read("store/manifest")),
        set_aside: directories.filter_map(|it| it.file_name().into_string().ok()).collect(),
        now: SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs(),
    }
}

pub fn write_record(data_dir: &Path, record: &Record) -> io::Result<()> {
    disk::replace_json(&data_dir.join(REPAIR_RECORD), record)
}

/// Moves a store's files into `target`, which is a subdirectory of the store.
pub fn move_files(store: &Path, target: &Path) -> io::Result<()> {
    disk::create_directory(target)?;
    for entry in fs::read_dir(store)?.collect::<io::Result<Vec<_>>>()? {
        if !entry.file_type()?.is_dir() {
            fs::rename(entry.path(), target.join(entry.file_name()))?;
        }
    }
    sync_directory(target).and_then(|()| sync_directory(store))
}
