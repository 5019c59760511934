//! Maps the errors of code shared with the HTTP APIs to gRPC codes.

use etcd_proto::{Code, Error};
use service::v3_error;

use crate::frontend::ApiError;

pub type Result<T, E = Error> = std::result::Result<T, E>;

pub fn api_error(error: impl Into<ApiError>) -> Error {
    let error = error.into();
    let code = match error {
        ApiError::Refused(rejection) => return v3_error(rejection),
        ApiError::Malformed(_)
        | ApiError::MediaType(_)
        | ApiError::TooLarge(_)
        | ApiError::TooFragmented { .. } => Code::InvalidArgument,
        ApiError::Forbidden(_) | ApiError::Misdirected(_) => Code::PermissionDenied,
        ApiError::Unauthorized(_) => Code::Unauthenticated,
        ApiError::NotFound(_) => Code::NotFound,
        ApiError::Conflict(_) => Code::FailedPrecondition,
        ApiError::MethodNotAllowed(_) => Code::Unimplemented,
        ApiError::TooSlow(_) => Code::DeadlineExceeded,
        ApiError::TooManyConnections(_) => Code::Unavailable,
    };
    Error::new(code, error.to_string())
}
