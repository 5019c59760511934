//! Snapshot files in a replica's snapshot directory.
//!
//! A file is called `NAME.tmp` until it is complete and synced. The directory also holds the empty
//! file `LOCK`, which keeps other replicas out.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::panic::AssertUnwindSafe;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use durable_log::{Directory, RESERVE_BYTES, RealDirectory};

use super::files::{create_directory, lock_file};
use super::staged::Staged;

/// The extension of a file that is still being written.
pub const TEMPORARY: &str = "tmp";
/// The file name of a snapshot while it is being received.
pub const INCOMING: &str = ".incoming.tmp";
pub(super) const MAGIC: &[u8; 8] = b"gryasnp\x02";
const LOCK: &str = "LOCK";

/// Why a snapshot was not written, read or received.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// The file is corrupt.
    #[error("{path}: damaged at byte {offset}: {why}; remove it, the next snapshot replaces it")]
    Damaged {
        /// The path of the corrupt snapshot file.
        path: String,
        /// The offset in the file at which the corruption was detected, in bytes.
        offset: u64,
        /// What is wrong there.
        why: String,
    },
    /// An I/O operation failed.
    #[error("{path}: {what} failed: {error}; check the disk, its space and its permissions")]
    Failed {
        /// The file or directory on which the operation failed.
        path: String,
        /// The operation that failed, in words for the error message.
        what: &'static str,
        /// The operating system's error.
        error: io::Error,
    },
    /// Another replica, in this process or another, has locked the directory.
    #[error(
        "{directory} is in use by another replica; give each replica a snapshot directory of its \
         own, or stop the other one first"
    )]
    InUse {
        /// The snapshot directory that is locked.
        directory: String,
    },
    /// The data from a peer is not a valid snapshot.
    #[error("snapshot {name:?} is refused: {why}")]
    Refused {
        /// The snapshot's name, for the error message.
        name: String,
        /// What is wrong with it.
        why: String,
    },
}

/// Wraps an I/O error with the operation and the file.
pub fn failed(path: &Path, what: &'static str) -> impl Fn(io::Error) -> SnapshotError + use<> {
    let path = path.display().to_string();
    move |error| SnapshotError::Failed { path: path.clone(), what, error }
}

/// The lock on a snapshot directory, which is held until this is dropped.
#[derive(Debug)]
pub struct SnapshotLock {
    directory: RealDirectory,
    _file: File,
}

impl SnapshotLock {
    /// The directory that is locked.
    pub fn directory(&self) -> &RealDirectory {
        &self.directory
    }
}

/// Creates the snapshot directory if needed, locks it, and removes unfinished files. Returns the
/// lock and the remaining files, sorted by name. Call it at startup, before anything is written.
pub fn prepare_snapshots(path: &Path) -> Result<(SnapshotLock, Vec<PathBuf>), SnapshotError> {
    create_directory(path).map_err(failed(path, "creating it"))?;
    let directory = RealDirectory::at(path).map_err(failed(path, "opening it"))?;
    let file = directory.create_file(LOCK).map_err(failed(&directory.path(LOCK), "opening it"))?;
    if !lock_file(&file).map_err(failed(&directory.path(LOCK), "locking it"))? {
        return Err(SnapshotError::InUse { directory: path.display().to_string() });
    }
    let mut finished = Vec::new();
    for name in directory.names().map_err(failed(path, "listing it"))? {
        let path = directory.path(&name);
        match is_unfinished_snapshot(&path) {
            true => remove_snapshot(&directory, &path)?,
            false => finished.push(path),
        }
    }
    finished.sort_unstable();
    Ok((SnapshotLock { directory, _file: file }, finished))
}

/// Fails if a file of this size would use up the free space that the store reserves.
pub fn check_space(directory: &RealDirectory, bytes: u64) -> Result<(), SnapshotError> {
    let path = directory.location();
    let free = directory.free_bytes().map_err(failed(path, "reading its free space"))?;
    if free >= bytes.saturating_add(RESERVE_BYTES) {
        return Ok(());
    }
    let why = format!("it needs up to {} MiB, and {} MiB are free", bytes >> 20, free >> 20);
    let error = io::Error::new(io::ErrorKind::StorageFull, why);
    Err(failed(path, "making room for a snapshot")(error))
}

/// Deletes one of a directory's snapshot files. An open `SnapshotFile` can still read it.
pub fn remove_snapshot(directory: &RealDirectory, path: &Path) -> Result<(), SnapshotError> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    directory.remove(&name).map_err(failed(path, "removing it"))
}

/// Whether a file is an unfinished snapshot. It checks the magic bytes, because other programs'
/// temporary files may be in the same directory.
fn is_unfinished_snapshot(path: &Path) -> bool {
    let head = || SnapshotFile::open(path)?.read_at(0, MAGIC.len());
    path.ends_with(INCOMING)
        || (is_temporary(path) && path.is_file() && head().is_ok_and(|head| head == MAGIC[..]))
}

fn is_temporary(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == TEMPORARY)
}

/// Checks a snapshot's name. Names come from peers too, and must not lead out of the directory.
pub fn check_name(name: &str) -> Result<(), SnapshotError> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    let is_good = (1..=200).contains(&name.len()) && name.bytes().all(is_plain);
    let is_taken = name == LOCK || is_temporary(Path::new(name));
    match is_good && !name.starts_with('.') && !is_taken {
        true => Ok(()),
        false => {
            let why = "its name must be 1 to 200 letters, digits, '-', '_' and '.', not begin \
                       with '.', not end with '.tmp' and not be 'LOCK'";
            Err(SnapshotError::Refused { name: name.into(), why: why.into() })
        }
    }
}

/// Syncs a complete file and durably renames it.
pub fn publish(
    directory: &RealDirectory,
    file: &File,
    temporary: &str,
    name: &str,
) -> Result<SnapshotFile, SnapshotError> {
    let path = directory.path(temporary);
    file.sync_all().map_err(failed(&path, "fsync"))?;
    directory.rename(temporary, name).map_err(failed(&path, "renaming it"))?;
    directory.sync().map_err(failed(directory.location(), "fsync"))?;
    SnapshotFile::open_in(directory, name)
}

/// A finished snapshot. Its content can be read as long as this is held, even
/// when the file is removed meanwhile.
#[derive(Clone, Debug)]
pub struct SnapshotFile {
    /// The file's path.
    pub path: PathBuf,
    /// The file's size, in bytes.
    pub size_bytes: u64,
    content: Arc<Content>,
}

#[derive(Debug)]
enum Content {
    File(File),
    /// A snapshot that was written straight into the store, with no file. `AssertUnwindSafe` holds
    /// because nothing reads the value after a panic.
    Staged(AssertUnwindSafe<Staged>),
}

impl SnapshotFile {
    /// Opens a file without checking its content.
    pub fn open(path: &Path) -> Result<Self, SnapshotError> {
        Self::of(path, File::open(path))
    }

    pub(super) fn open_in(directory: &RealDirectory, name: &str) -> Result<Self, SnapshotError> {
        Self::of(&directory.path(name), directory.open_file(name))
    }

    fn of(path: &Path, opened: io::Result<File>) -> Result<Self, SnapshotError> {
        let file = opened.map_err(failed(path, "opening it"))?;
        let size_bytes = file.metadata().map_err(failed(path, "reading its size"))?.len();
        Ok(SnapshotFile { path: path.into(), size_bytes, content: Content::File(file).into() })
    }

    pub(super) fn of_staged(staged: Staged) -> Self {
        let content = Content::Staged(AssertUnwindSafe(staged)).into();
        SnapshotFile { path: "snapshot".into(), size_bytes: 0, content }
    }

    /// The new copy of the data in the store, if the snapshot was received there and is not a file.
    pub fn staged(&self) -> Option<&Staged> {
        if let Content::Staged(staged) = &*self.content { Some(staged) } else { None }
    }

    /// Up to `max_bytes` bytes from `offset` on, as they are in the file; fewer
    /// only at its end.
    pub fn read_at(&self, offset: u64, max_bytes: usize) -> Result<Bytes, SnapshotError> {
        let left = self.size_bytes.saturating_sub(offset);
        let length = usize::try_from(left).map_or(max_bytes, |left| left.min(max_bytes));
        let mut bytes = vec![0; length];
        if let Content::File(file) = &*self.content {
            file.read_exact_at(&mut bytes, offset).map_err(failed(&self.path, "reading it"))?;
        }
        Ok(bytes.into())
    }
}
