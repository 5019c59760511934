//! Benchmark errors.

use std::io;
use std::path::PathBuf;

use load::cluster::ClusterError;

/// Why a benchmark failed.
#[derive(Debug, thiserror::Error)]
pub enum BenchError {
    /// A program is missing or fails.
    #[error("{program}: {error}; bin/bench installs it with apt, as root")]
    Program {
        /// The program's name.
        program: String,
        /// The underlying error.
        error: io::Error,
    },
    /// The output of `wrk` could not be parsed.
    #[error("wrk printed no figures but:\n{0}")]
    Figures(String),
    /// No request succeeded.
    #[error("not one of the requests to {0} succeeded")]
    NoSuccess(String),
    /// Preloading the keys failed.
    #[error("PUT {url} failed {attempts} times, the last time with: {why}")]
    NotFilled {
        /// The URL of the node that was written to.
        url: String,
        /// The number of attempts.
        attempts: u32,
        /// How the last attempt failed.
        why: String,
    },
    /// This many curves are incomplete, because a measurement failed.
    #[error("{0} of the curves broke off")]
    BrokenOff(usize),
    /// The chart could not be drawn.
    #[error("the picture cannot be drawn: {0}")]
    Picture(String),
    /// The cluster does not run, or a file cannot be read or written.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
}

impl BenchError {
    /// Returns a `map_err` adapter that adds the file's path to an I/O error.
    pub fn of_file(path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Self {
        let path = path.into();
        move |error| ClusterError::File { path, error }.into()
    }
}
