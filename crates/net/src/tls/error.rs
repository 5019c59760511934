//! The error type.

use std::path::{Path, PathBuf};

/// Why certificates cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("{}: {why}", .path.display())]
pub struct TlsError {
    /// The certificate, key or CA file that has the problem.
    pub path: PathBuf,
    /// What is wrong with that file, often with a remedy.
    pub why: String,
}

impl TlsError {
    pub(crate) fn new(path: &Path, why: impl ToString) -> Self {
        TlsError { path: path.to_path_buf(), why: why.to_string() }
    }
}
