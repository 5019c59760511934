//! The errors from opening a data directory, with their remedies.

use std::io::{self, ErrorKind};
use std::path::Path;

/// Why a data directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// Another process has locked the directory.
    #[error("{directory} is in use by another process; stop it first")]
    InUse {
        /// The data directory.
        directory: String,
    },
    /// The directory belongs to another acceptor or replica. Serving from it would pass off one
    /// member's promises or votes as another's.
    #[error(
        "{directory} holds {held}, not {wanted}; give each {role} a data directory of its own, or \
         empty this one if its data is no longer needed"
    )]
    Foreign {
        /// The data directory.
        directory: String,
        /// The owner of the data, as text.
        held: String,
        /// The member that tried to open it, as text.
        wanted: String,
        /// That member's role, such as `acceptor`.
        role: String,
    },
    /// The store has a format that this release cannot read.
    #[error(
        "{directory} is in format {found}, and this release reads formats 5 to {STORE_FORMAT}; {}",
        format_remedy(.directory, .found)
    )]
    Format {
        /// The data directory.
        directory: String,
        /// The format that it is in.
        found: String,
    },
    /// The operating system denies access, which does not mean that the data is corrupt.
    #[error("{directory}: {what} failed: {error}; {remedy}")]
    Unusable {
        /// The data directory.
        directory: String,
        /// The operation that failed, in words for the error message.
        what: String,
        /// The operating system's error message.
        error: String,
        /// Advice for the operator.
        remedy: &'static str,
    },
    /// The operating system has reported an error in reading or writing the store.
    #[error("{directory}: {why}; {REPLACE}")]
    Io {
        /// The data directory.
        directory: String,
        /// What failed, and how.
        why: String,
    },
    /// The store is corrupt.
    #[error("{directory}: {why}; {REPLACE}")]
    Failed {
        /// The data directory.
        directory: String,
        /// What failed, and how.
        why: String,
    },
}

const REPLACE: &str = "if its data is damaged, replace the acceptor (gryadkactl acceptors replace) \
    or the replica (raftkvd --rebuild; or curl -X DELETE http://ANOTHER-MEMBER/ID, then add a \
    member with an id that was never used); do not restore an old copy of the directory, which \
    could lose writes";

/// The newest store format that this release reads. It is separate from each record's version byte.
/// A store keeps an older format until the feature level of its cluster is raised.
pub const STORE_FORMAT: &str = "11";

/// Wraps an I/O error with the operation and the directory.
pub fn failed(directory: &Path, what: &str, error: &io::Error) -> OpenError {
    match remedy(error) {
        Some(_) => unusable(directory, what, error),
        None => {
            broken_store(directory, format!("{what} failed: {error}"), is_from_system(error.kind()))
        }
    }
}

/// The error for a store whose disk has failed, or else that is corrupt.
pub(super) fn broken_store(directory: &Path, why: String, is_io: bool) -> OpenError {
    let directory = directory.display().to_string();
    if is_io { OpenError::Io { directory, why } } else { OpenError::Failed { directory, why } }
}

/// Whether the operating system reports errors of this kind. The others describe a file's content.
pub(super) fn is_from_system(kind: ErrorKind) -> bool {
    !matches!(kind, ErrorKind::UnexpectedEof | ErrorKind::InvalidData | ErrorKind::Other)
}

/// How [`OpenError::Format`] names the formats of the previous storage engine, fjall.
pub(super) const PRE_LOG_FORMAT: &str = "4 or older";

fn format_remedy(directory: &str, found: &str) -> String {
    if found != PRE_LOG_FORMAT {
        return "run the release that wrote it (docs/etcd/upgrade.md)".into();
    }
    let parent = Path::new(directory).parent().filter(|path| !path.as_os_str().is_empty());
    format!(
        "stop all nodes and run `gryadka-migrate --cluster-id ID {}` (docs/origins/migrate.md)",
        parent.unwrap_or(Path::new(".")).display()
    )
}

/// Wraps an I/O error as `OpenError::Unusable`, which does not suggest that the data is corrupt.
pub fn unusable(directory: &Path, what: &str, error: &io::Error) -> OpenError {
    OpenError::Unusable {
        directory: directory.display().to_string(),
        what: what.to_owned(),
        error: error.to_string(),
        remedy: remedy(error).unwrap_or("choose another directory"),
    }
}

/// The advice for an error in the environment; `None` if the disk or its data may be corrupt.
fn remedy(error: &io::Error) -> Option<&'static str> {
    match error.kind() {
        ErrorKind::PermissionDenied => Some(
            "let the user who runs this program read and write it, or choose another directory",
        ),
        ErrorKind::ReadOnlyFilesystem => {
            Some("its file system is read-only: mount it for writing, or choose another directory")
        }
        ErrorKind::NotADirectory | ErrorKind::AlreadyExists => {
            Some("a file is in its place: move that away, or choose another directory")
        }
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => Some("free some disk space"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failing_disk_differs_from_a_short_file() {
        let is_io =
            |error| matches!(failed(Path::new("d"), "a read", &error), OpenError::Io { .. });
        assert!(is_io(io::Error::from_raw_os_error(5)));
        assert!(!is_io(ErrorKind::UnexpectedEof.into()));
        assert!(!is_io(io::Error::other(io::Error::from_raw_os_error(5).to_string())));
    }

    #[test]
    fn only_what_may_be_damage_is_told_to_be_replaced() {
        for (kind, expected) in [
            (ErrorKind::PermissionDenied, "let the user"),
            (ErrorKind::ReadOnlyFilesystem, "mount it for writing"),
            (ErrorKind::NotADirectory, "a file is in its place"),
            (ErrorKind::StorageFull, "free some disk space"),
            (ErrorKind::UnexpectedEof, "replace the acceptor"),
            (ErrorKind::Other, "replace the acceptor"),
        ] {
            let said = failed(Path::new("d"), "opening it", &kind.into()).to_string();
            let begins = said.starts_with("d: opening it failed: ");
            assert!(begins && said.contains(expected), "{said}");
            assert_eq!(said.contains("replace"), expected.contains("replace"), "{said}");
        }
    }
}
