//! The errors of a comparison.

use std::fmt::Display;

use client::v3::Status;

/// Why a comparison could not be completed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{side}: revision {revision} has been compacted, so its keys cannot be read")]
    Compacted { side: String, revision: i64 },
    #[error("{url}: {}", status.message())]
    Call { url: String, status: Status },
    #[error("{0}")]
    Unreadable(String),
}

impl Error {
    pub fn unreadable(side: impl Display, why: impl Display) -> Error {
        Error::Unreadable(format!("{side}: {why}"))
    }
}
