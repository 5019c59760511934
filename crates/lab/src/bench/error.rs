//! Benchmark errors, which are only ever printed.

use std::error::Error;
use std::io;
use std::path::Path;

/// The result of a step of a benchmark.
pub type Result<T = (), E = Box<dyn Error>> = std::result::Result<T, E>;

/// Returns a `map_err` adapter that adds the file's path to an I/O error.
pub fn file_error(path: &Path) -> impl FnOnce(io::Error) -> String {
    move |error| format!("{}: {error}", path.display())
}

/// Returns a `map_err` adapter for a third-party program that cannot be started.
pub fn missing(program: &str) -> impl FnOnce(io::Error) -> String {
    move |error| format!("{program}: {error}; bin/bench installs it with apt, as root")
}
