//! Reads from a data directory the `Facts` that decide how a node [starts](identity::start),
//! and makes the file changes that follow. A store that is being replaced is *set aside*: its files
//! move to a subdirectory of `store/`, since `store/` itself may be a mount point or a link.

use std::io;
use std::path::Path;
use std::time::SystemTime;

use identity::start::{Facts, REPAIR_RECORD, Record};
use storage::{DataDirectory, Directory, RealDirectory};

/// Inspects a data directory without changing it. A corrupt repair record is read as empty.
pub fn read_facts(data_dir: &Path) -> Facts {
    let [root, store] = [data_dir, &data_dir.join("store")].map(|it| RealDirectory::at(it).ok());
    facts_in(root.as_ref(), store.as_ref())
}

/// Like [`read_facts`], for the directories that this node has opened.
pub fn own_facts(data: &DataDirectory) -> Facts {
    facts_in(data.root().ok(), data.store().ok())
}

fn facts_in(root: Option<&RealDirectory>, store: Option<&RealDirectory>) -> Facts {
    let read = |directory: Option<&RealDirectory>, name: &str| {
        directory.and_then(|it| it.read(name).ok()).unwrap_or_default()
    };
    let mut directories = store.and_then(|it| it.names().ok()).unwrap_or_default();
    directories.retain(|name| store.is_some_and(|it| it.is_subdirectory(name)));
    let id = |manifest: Vec<u8>| Some(u64::from_le_bytes(*manifest.get(8..)?.first_chunk()?));
    Facts {
        record: serde_json::from_slice(&read(root, REPAIR_RECORD)).unwrap_or_default(),
        store_id: id(read(store, "manifest")),
        set_aside: directories.into_iter().collect(),
        now: SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs(),
    }
}

pub fn write_record(data: &DataDirectory, record: &Record) -> io::Result<()> {
    storage::replace_json_in(data.root()?, REPAIR_RECORD, record)
}

/// Moves a store's files into its subdirectory `name`.
pub fn set_aside(data: &DataDirectory, name: &str) -> io::Result<()> {
    let store = data.store().map_err(io::Error::other)?;
    let target = store.create_subdirectory(name)?;
    for file in store.names()?.iter().filter(|it| !store.is_subdirectory(it)) {
        store.move_into(file, &target)?;
    }
    target.sync().and_then(|()| store.sync())
}

/// Deletes the store that was set aside under this name.
pub fn delete_set_aside(data: &DataDirectory, name: &str) -> io::Result<()> {
    data.store().map_err(io::Error::other)?.remove_tree(name)
}
