//! Remembers that recovery removed a torn tail (an incomplete last write), even across another
//! crash, until the log's owner has acted on it.
//!
//! The state is the name of an empty file: `tail-guard` while armed, and `tail-torn` once a torn
//! tail was found. Renaming the file needs no disk space.

use std::io;

use crate::engine::file_system::Directory;

const ARMED: &str = "tail-guard";
const TRIPPED: &str = "tail-torn";

/// Durably records `is_torn` if the guard is armed. Returns whether a torn tail was found, now or
/// at an earlier start since the guard was armed.
pub fn note(directory: &dyn Directory, is_torn: bool) -> io::Result<bool> {
    let names = directory.names()?;
    let exists = |name| names.iter().any(|it| it == name);
    if is_torn && exists(ARMED) {
        directory.rename(ARMED, TRIPPED)?;
    }
    if is_torn && (exists(ARMED) || exists(TRIPPED)) {
        directory.sync()?;
    }
    Ok(is_torn || exists(TRIPPED))
}

/// Forgets a recorded torn tail, and arms the guard to record the next one.
pub fn arm(directory: &dyn Directory) -> io::Result<()> {
    if directory.rename(TRIPPED, ARMED).is_err() {
        directory.create(ARMED)?;
    }
    directory.sync()
}

/// Removes the guard's file, under either name.
pub fn remove(directory: &dyn Directory) -> io::Result<()> {
    let names = directory.names()?;
    let mut own = names.iter().filter(|name| [ARMED, TRIPPED].contains(&name.as_str()));
    own.try_for_each(|name| directory.remove(name))
}
