//! How an open store fails.

/// Why a store gave no replies. The calls may have been served or not.
#[derive(Debug, Clone, thiserror::Error)]
pub enum StoreError {
    /// The disk failed or its content is damaged. Nothing may be answered any
    /// more: the process must end, since a failed fsync cannot be retried.
    #[error("{path}: {why}")]
    Broken {
        /// The file or directory.
        path: String,
        /// What the operation was and how it failed.
        why: String,
    },
    /// The server of the store did not answer; a later call may succeed.
    #[error("{server}: {why}")]
    Unreachable {
        /// The address of the server.
        server: String,
        /// How it failed.
        why: String,
    },
}
