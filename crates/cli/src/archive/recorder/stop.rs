//! The errors that end a session of `backup --follow`, which is one attempt to follow one node.

use client::OperatorError;
use client::v3::Status;

use crate::error::ControlError;
use crate::keyspace::v3::changes::WatchEnd;

#[derive(derive_more::From)]
pub enum Stop {
    /// The cluster's history does not continue the archive's, so a new full backup is needed.
    Broken(String),
    Denied(String),
    /// A segment or an increment cannot be written.
    Disk(ControlError),
    #[from]
    Node(Status),
    Other(String),
}

impl From<ControlError> for Stop {
    fn from(error: ControlError) -> Self {
        Stop::Other(error.to_string())
    }
}

impl From<OperatorError> for Stop {
    fn from(error: OperatorError) -> Self {
        Stop::Other(error.to_string())
    }
}

impl From<WatchEnd> for Stop {
    fn from(end: WatchEnd) -> Self {
        match end {
            WatchEnd::Compacted(oldest) => {
                Stop::Broken(format!("a compaction at revision {oldest} has overtaken the archive"))
            }
            WatchEnd::Failed(status) => Stop::Node(status),
        }
    }
}
