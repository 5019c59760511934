//! Files and directories that are still there after a power failure.

use std::fs::{DirBuilder, File, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;
use std::time::Duration;

use serde::Serialize;

use crate::engine::{Directory, RealDirectory};

/// Creates a directory with mode 0700 so that it is still there after a power failure: an
/// acceptor that lost its directory would restart without its promises.
pub fn create_directory(directory: &Path) -> io::Result<()> {
    let is_missing = |path: &&Path| !path.as_os_str().is_empty() && !path.exists();
    let missing: Vec<&Path> = directory.ancestors().take_while(is_missing).collect();
    DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    for path in missing.into_iter().rev() {
        let parent = parent_of(path)?;
        parent.pass_on_owner(&File::open(path)?)?;
        parent.sync()?;
    }
    Ok(())
}

/// Makes the names in a directory survive a power failure.
pub fn sync_directory(directory: &Path) -> io::Result<()> {
    RealDirectory::at(directory)?.sync()
}

fn parent_of(path: &Path) -> io::Result<RealDirectory> {
    RealDirectory::at(path.parent().unwrap_or(path))
}

/// Locks a file until it is closed. Returns false if another process or handle still holds the
/// lock after a few retries, which give an exiting process time to release it.
pub fn lock_file(file: &File) -> io::Result<bool> {
    const TRIES: usize = 3;
    const BETWEEN: Duration = Duration::from_millis(100);
    for _ in 0..TRIES {
        match file.try_lock() {
            Ok(()) => return Ok(true),
            Err(TryLockError::WouldBlock) => std::thread::sleep(BETWEEN),
            Err(TryLockError::Error(error)) => return Err(error),
        }
    }
    Ok(false)
}

/// As [`replace_json_in`], in the directory to which the path leads now. A running node must use
/// the directory that it opened instead.
pub fn replace_json(path: &Path, value: &impl Serialize) -> io::Result<()> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    replace_json_in(&parent_of(path)?, &name, value)
}

/// Atomically and durably replaces the file `NAME` with a value's JSON. The content is first
/// written to `NAME.new`.
pub fn replace_json_in(
    directory: &RealDirectory,
    name: &str,
    value: &impl Serialize,
) -> io::Result<()> {
    let new = format!("{name}.new");
    let mut file = directory.create_file(&new)?;
    let mut text = serde_json::to_vec_pretty(value)?;
    text.push(b'\n');
    file.write_all(&text)?;
    file.sync_all()?;
    directory.rename(&new, name)?;
    directory.sync()
}
