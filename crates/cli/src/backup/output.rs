//! What all writers of backup files share.

use std::io;
use std::path::Path;

use crate::error::ControlError;

/// Zstandard's fastest regular level.
pub const COMPRESSION: i32 = 1;
/// The level for a temporary file, which is read again at once. It looks for repeats only.
pub const TEMPORARY_COMPRESSION: i32 = -10;

pub fn unwritten(path: &Path) -> impl Fn(io::Error) -> ControlError {
    move |error| ControlError::of_write(error, |error| format!("{}: {error}", path.display()))
}
