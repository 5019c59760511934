//! The errors of operator commands, and their exit codes.

use std::io;

use caspaxos::configuration::plan::PlanError;
use client::OperatorError;
use config::ConfigError;
use kv::floor::WrongClock;

use super::login::is_denied;

/// Why an operator command failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ControlError {
    /// The cluster file is unreadable or invalid.
    #[error(transparent)]
    File(#[from] ConfigError),
    /// The arguments, or an input that they name, are invalid.
    #[error("{0}")]
    Arguments(String),
    /// The operation is unsafe or does not apply to the cluster's state. Retrying does not help.
    #[error("refused: {0}")]
    Refused(String),
    /// A temporary failure. The same command may succeed later.
    #[error("{0}")]
    NotNow(String),
    /// A local file cannot be written for lack of space. The same command may succeed later.
    #[error("{0}")]
    DiskFull(String),
}

impl ControlError {
    /// The error for a local file that cannot be written. `describe` words the message.
    pub(crate) fn of_write(error: io::Error, describe: impl Fn(io::Error) -> String) -> Self {
        match error.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
                ControlError::DiskFull(describe(error))
            }
            _ => ControlError::NotNow(describe(error)),
        }
    }

    /// The process exit code for this error.
    pub fn exit_status(&self) -> i32 {
        match self {
            ControlError::NotNow(_) | ControlError::DiskFull(_) => 1,
            ControlError::File(_) | ControlError::Arguments(_) => 2,
            ControlError::Refused(_) => 3,
        }
    }
}

/// Converts a request's error. A 401 or 403 becomes `Refused`, so that it is not retried.
pub(crate) fn final_if_denied(error: OperatorError) -> ControlError {
    if is_denied(&error) { ControlError::Refused(error.to_string()) } else { error.into() }
}

impl From<WrongClock> for ControlError {
    fn from(error: WrongClock) -> Self {
        ControlError::Refused(error.to_string())
    }
}

impl From<PlanError> for ControlError {
    fn from(rejection: PlanError) -> Self {
        ControlError::Refused(rejection.to_string())
    }
}

impl From<OperatorError> for ControlError {
    /// Uses the node's error code to distinguish permanent rejections from temporary failures.
    fn from(error: OperatorError) -> Self {
        match &error {
            OperatorError::Refused { code, message, .. } => match code.as_str() {
                "UnsafeConfiguration"
                | "AcceptorNotEmpty"
                | "NotWiped"
                | "OtherCluster"
                | "BadRequest"
                | "UnknownPlace" => ControlError::Refused(message.clone()),
                _ => ControlError::NotNow(error.to_string()),
            },
            OperatorError::Silent { .. } => ControlError::NotNow(error.to_string()),
        }
    }
}
