//! How a restore treats existing keys and failed writes.

use std::str::FromStr;
use std::time::{Duration, Instant};

use crate::client::{ClientError, ErrorKind};
use crate::ctl::ControlError;

/// How long a key waits that was refused.
pub const RETRY_AFTER: Duration = Duration::from_millis(50);

/// How long a node may send nothing.
pub const TIMEOUT: Duration = Duration::from_secs(30);

/// What becomes of a key that the cluster has already.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Merge {
    /// It stays as it is.
    Keep,
    /// It gets the value of the backup.
    Replace,
}

/// How to go on with a restore that was broken off.
pub fn how_to_go_on(merge: Option<Merge>) -> &'static str {
    match merge {
        Some(Merge::Replace) => "restored keys are kept: rerun the command to resume",
        Some(Merge::Keep) | None => "restored keys are kept: resume with --merge keep",
    }
}

impl FromStr for Merge {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "keep" => Ok(Merge::Keep),
            "replace" => Ok(Merge::Replace),
            _ => Err(format!("\"{text}\" is not a merge mode; choose keep or replace")),
        }
    }
}

/// Repeats a request that failed from overload or a brief loss of quorum.
pub async fn retrying<T>(
    mut request: impl AsyncFnMut() -> Result<T, ClientError>,
) -> Result<T, ClientError> {
    let began = Instant::now();
    loop {
        match request().await {
            Err(error) if !error.is_unknown() && error.may_pass() && began.elapsed() < TIMEOUT => {
                tokio::time::sleep(RETRY_AFTER).await;
            }
            done => return done,
        }
    }
}

/// Whether a key will never be taken: its value is too large for this cluster, or it is one
/// of `a` and `a/b`, of which an etcd has only one.
pub fn is_misfit(error: &ClientError) -> bool {
    const NOT_A_FILE: u16 = 102;
    const NOT_A_DIRECTORY: u16 = 104;
    match &error.kind {
        ErrorKind::Status { status, error_code, .. } => {
            *status == 413 || matches!(error_code, Some(NOT_A_FILE | NOT_A_DIRECTORY))
        }
        ErrorKind::IsDirectory => true,
        _ => false,
    }
}

pub fn stopped(key: &str, error: &ClientError, merge: Option<Merge>) -> ControlError {
    ControlError::NotNow(format!("{key:?}: {error}; {}", how_to_go_on(merge)))
}
