//! Errors in setting up and starting a cluster.

use std::io;
use std::path::PathBuf;
use std::process::ExitStatus;

use config::{ConfigError, DeployError};

/// Why a cluster could not be set up or started.
#[derive(Debug, thiserror::Error)]
pub enum ClusterError {
    /// The cluster file is invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The deployment files could not be written.
    #[error(transparent)]
    Deploy(#[from] DeployError),
    /// A file, such as a node's log, could not be read or written.
    #[error("{}: {error}", .path.display())]
    File {
        /// The file's path.
        path: PathBuf,
        /// The underlying error.
        error: io::Error,
    },
    /// A program cannot be started.
    #[error("{program}: {error}")]
    Program {
        /// The program's name.
        program: String,
        /// The underlying error.
        error: io::Error,
    },
    /// A node exited before all nodes were ready.
    #[error("node {node} did not start ({status}); its log {} ends with:\n{tail}", .log.display())]
    Ended {
        /// The node's name.
        node: String,
        /// The node's exit status.
        status: ExitStatus,
        /// The path of the node's log file.
        log: PathBuf,
        /// The last lines of the log file.
        tail: String,
    },
    /// A node did not become ready in time.
    #[error("node {node} was not ready after {seconds} s; its log {} ends with:\n{tail}", .log.display())]
    NotReady {
        /// The node's name.
        node: String,
        /// The timeout, in seconds.
        seconds: u64,
        /// The path of the node's log file.
        log: PathBuf,
        /// The last lines of the log file.
        tail: String,
    },
}

impl ClusterError {
    /// Returns a `map_err` adapter that adds the file's path to an I/O error.
    pub fn of_file(path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Self {
        let path = path.into();
        move |error| ClusterError::File { path, error }
    }
}
