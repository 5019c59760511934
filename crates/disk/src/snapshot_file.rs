//! Snapshot files in a replica's snapshot directory.
//!
//! A file is called `NAME.tmp` until it is complete and synced. The directory also holds the empty
//! file `LOCK`, which keeps other replicas out.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::panic::AssertUnwindSafe;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use durable_log::{Directory, RESERVE_BYTES, RealDirectory, create_private};

use super::files::{create_directory, lock_file, sync_directory};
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
pub struct SnapshotLock(#[expect(dead_code, reason = "closing the file gives it up")] File);

/// Creates the snapshot directory if needed, locks it, and removes unfinished files. Returns the
/// lock and the remaining files, sorted by name. Call it at startup, before anything is written.
pub fn prepare_snapshots(directory: &Path) -> Result<(SnapshotLock, Vec<PathBuf>), SnapshotError> {
    create_directory(directory).map_err(failed(directory, "creating it"))?;
    let path = directory.join(LOCK);
    let file = create_private(&path).map_err(failed(&path, "opening it"))?;
    if !lock_file(&file).map_err(failed(&path, "locking it"))? {
        return Err(SnapshotError::InUse { directory: directory.display().to_string() });
    }
    let entries = fs::read_dir(directory).map_err(failed(directory, "listing it"))?;
    let mut finished = Vec::new();
    for entry in entries {
        let path = entry.map_err(failed(directory, "listing it"))?.path();
        match is_unfinished_snapshot(&path) {
            true => remove_snapshot(&path)?,
            false => finished.push(path),
        }
    }
    finished.sort_unstable();
    Ok((SnapshotLock(file), finished))
}

/// Fails if a file of this size would use up the free space that the store reserves.
pub fn check_space(directory: &Path, bytes: u64) -> Result<(), SnapshotError> {
    let free = File::open(directory).and_then(|it| RealDirectory::new(directory, it).free_bytes());
    let free = free.map_err(failed(directory, "reading its free space"))?;
    if free >= bytes.saturating_add(RESERVE_BYTES) {
        return Ok(());
    }
    let why = format!("it needs up to {} MiB, and {} MiB are free", bytes >> 20, free >> 20);
    let error = io::Error::new(io::ErrorKind::StorageFull, why);
    Err(failed(directory, "making room for a snapshot")(error))
}

/// Deletes a snapshot file. An open `SnapshotFile` can still read it.
pub fn remove_snapshot(path: &Path) -> Result<(), SnapshotError> {
    fs::remove_file(path).map_err(failed(path, "removing it"))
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

/// The path of a snapshot. Names come from peers too, and must not lead out of
/// the directory.
pub fn path_of(directory: &Path, name: &str) -> Result<PathBuf, SnapshotError> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    let is_good = (1..=200).contains(&name.len()) && name.bytes().all(is_plain);
    let is_taken = name == LOCK || is_temporary(Path::new(name));
    match is_good && !name.starts_with('.') && !is_taken {
        true => Ok(directory.join(name)),
        false => {
            let why = "its name must be 1 to 200 letters, digits, '-', '_' and '.', not begin \
                       with '.', not end with '.tmp' and not be 'LOCK'";
            Err(SnapshotError::Refused { name: name.into(), why: why.into() })
        }
    }
}

/// Syncs a complete file and durably renames it.
pub fn publish(file: &File, temporary: &Path, path: &Path) -> Result<SnapshotFile, SnapshotError> {
    file.sync_all().map_err(failed(temporary, "fsync"))?;
    fs::rename(temporary, path).map_err(failed(temporary, "renaming it"))?;
    let directory = path.parent().expect("a path of a directory and a name");
    sync_directory(directory).map_err(failed(directory, "fsync"))?;
    SnapshotFile::open(path)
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
        let file = File::open(path).map_err(failed(path, "opening it"))?;
        let size_bytes = file.metadata().map_err(failed(path, "reading its size"))?.len();
        Ok(SnapshotFile { path: path.into(), size_bytes, content: Content::File(file).into() })
    }

    pub(super) fn of_staged(staged: Staged) -> Self {
        let content = Content::Staged(AssertUnwindSafe(staged)).into();
        SnapshotFile { path: "snapshot".into(), size_bytes: 0, content }
    }

    /// The new copy of the data in the store, if the snapshot was received there and is not a file.
    #[doc(hidden)]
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
