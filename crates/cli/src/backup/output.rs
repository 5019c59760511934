//! What all writers of backup files share.

use std::io;
use std::path::Path;

use crate::ControlError;

/// Zstandard's fastest regular level.
pub const COMPRESSION: i32 = 1;

pub fn unwritten(path: &Path) -> impl Fn(io::Error) -> ControlError {
    move |error| ControlError::of_write(error, |error| format!("{}: {error}", path.display()))
}
