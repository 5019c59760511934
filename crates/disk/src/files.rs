//! Files and directories that are still there after a power failure.

use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;
use std::time::Duration;

use durable_log::{create_private, inherit_owner};
use serde::Serialize;

/// Creates a directory with mode 0700 so that it is still there after a power failure: an
/// acceptor that lost its directory would restart without its promises.
pub fn create_directory(directory: &Path) -> io::Result<()> {
    let is_missing = |path: &&Path| !path.as_os_str().is_empty() && !path.exists();
    let missing: Vec<&Path> = directory.ancestors().take_while(is_missing).collect();
    DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    for path in missing.into_iter().rev() {
        inherit_owner(&File::open(path)?, path)?;
        path.parent().map_or(Ok(()), sync_directory)?;
    }
    Ok(())
}

/// Makes the names in a directory survive a power failure.
pub fn sync_directory(directory: &Path) -> io::Result<()> {
    // `Path::parent` of a bare name is the empty path, which means the current directory.
    let directory = if directory.as_os_str().is_empty() { Path::new(".") } else { directory };
    File::open(directory)?.sync_all()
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

/// Atomically and durably replaces the file `NAME.json` with a value's JSON. The content is first
/// written to `NAME.json.new`.
pub fn replace_json(path: &Path, value: &impl Serialize) -> io::Result<()> {
    let new = path.with_extension("json.new");
    let mut file = create_private(&new)?;
    let mut text = serde_json::to_vec_pretty(value)?;
    text.push(b'\n');
    file.write_all(&text)?;
    file.sync_all()?;
    fs::rename(&new, path)?;
    sync_directory(path.parent().unwrap_or(Path::new(".")))
}
