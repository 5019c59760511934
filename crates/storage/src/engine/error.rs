//! The errors of a log.

use std::path::PathBuf;
use std::{fmt, io};

/// Why an operation on the log failed.
#[derive(Clone, PartialEq, Eq, Debug, derive_more::Display)]
pub enum Error {
    /// The stored data is corrupt or missing. Nothing was changed on the disk.
    Damaged(Corruption),
    /// An I/O operation failed. After a failed write or sync, the disk's contents are unknown, so
    /// all later operations fail.
    #[display("{}: {what} failed: {why}", path.display())]
    Failed {
        /// The file or directory on which the operation failed.
        path: PathBuf,
        /// The operation that failed, in words for the error message.
        what: &'static str,
        /// The kind of I/O error.
        kind: io::ErrorKind,
        /// The operating system's message.
        why: String,
    },
    /// There is no space for another segment. Nothing was written, so the operation may be retried.
    #[display("there is no space for {}: {why}", path.display())]
    Full {
        /// The file that could not be created or extended.
        path: PathBuf,
        /// The operating system's message.
        why: String,
    },
}

/// The location of corrupt data in the log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Corruption {
    /// The file that is corrupt or missing.
    pub path: PathBuf,
    /// Where in the file, in bytes.
    pub offset: u64,
    /// The sequence number of the frame that is expected there, if it is known.
    pub sequence: Option<u64>,
    /// A description of the corruption.
    pub why: String,
}

impl fmt::Display for Corruption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} is damaged at offset {}", self.path.display(), self.offset)?;
        if let Some(sequence) = self.sequence {
            write!(f, ", where frame {sequence} is expected")?;
        }
        write!(f, ": {}", self.why)
    }
}

impl std::error::Error for Error {}

impl Error {
    pub(crate) fn io(path: PathBuf, what: &'static str, error: &io::Error) -> Error {
        Error::Failed { path, what, kind: error.kind(), why: error.to_string() }
    }
}
