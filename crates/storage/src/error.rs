//! The errors of an open store.

/// Why a store operation failed. It may or may not have taken effect.
#[derive(Debug, Clone, thiserror::Error)]
pub enum StoreError {
    /// The disk failed or its content is corrupt. The process must stop responding and exit,
    /// because a failed fsync cannot be retried.
    #[error("{path}: {why}")]
    Broken {
        /// The file or directory that has failed or is corrupt.
        path: String,
        /// What the operation was and how it failed.
        why: String,
    },
    /// The server of the store did not answer; a later call may succeed.
    #[error("{server}: {why}")]
    Unreachable {
        /// The address of the server.
        server: String,
        /// A description of the failure, for the error message.
        why: String,
    },
}
