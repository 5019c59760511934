//! The errors of key commands, and their exit codes.

use client::ClientError;

use super::control::ControlError;
use super::login::explain_v2;

/// Why a key command failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// The command failed without changing anything.
    #[error("failed, and nothing was changed: {0}")]
    Failed(String),
    /// No node responded, or the command was only partly completed.
    #[error("{0}")]
    Silent(String),
    /// The arguments are invalid.
    #[error("{0}")]
    Arguments(String),
    /// The key is absent.
    #[error("key {0:?} does not exist")]
    Absent(String),
    /// A precondition on the key does not hold.
    #[error("the key is not as expected: {0}")]
    Unexpected(String),
    /// The outcome is unknown: the write may have taken effect, or may still do so.
    #[error("the outcome is unknown, so it may have been done: {0}")]
    Unknown(String),
}

impl KeyError {
    /// The process exit code for this error.
    pub fn exit_status(&self) -> i32 {
        match self {
            KeyError::Failed(_) | KeyError::Silent(_) => 1,
            KeyError::Arguments(_) => 2,
            KeyError::Absent(_) => 3,
            KeyError::Unexpected(_) => 4,
            KeyError::Unknown(_) => 5,
        }
    }
}

impl From<ControlError> for KeyError {
    /// Use this only if the command has changed nothing, because `Failed` says so to the user.
    fn from(error: ControlError) -> Self {
        match error {
            ControlError::NotNow(why) | ControlError::DiskFull(why) => KeyError::Failed(why),
            other => KeyError::Arguments(other.to_string()),
        }
    }
}

impl From<ClientError> for KeyError {
    fn from(error: ClientError) -> Self {
        match AttemptError::from(error) {
            AttemptError::Again(why) => KeyError::Silent(why),
            AttemptError::Over(error) => error,
        }
    }
}

/// Why one attempt failed.
#[derive(derive_more::From)]
pub(crate) enum AttemptError {
    /// Nothing was changed, and a retry may succeed.
    Again(String),
    /// The error is final.
    #[from]
    Over(KeyError),
}

impl From<ClientError> for AttemptError {
    fn from(error: ClientError) -> Self {
        let error = explain_v2(error);
        match (error.is_unknown(), error.may_pass()) {
            (true, _) => AttemptError::Over(KeyError::Unknown(error.to_string())),
            (false, true) => AttemptError::Again(error.to_string()),
            (false, false) if error.is_cluster_mismatch() => {
                AttemptError::Over(KeyError::Silent(error.to_string()))
            }
            (false, false) => AttemptError::Over(KeyError::Arguments(error.to_string())),
        }
    }
}
