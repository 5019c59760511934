//! Explains whether a login is missing or wrong, in the same words for every API.
//!
//! Permission errors stay as they are, because the node already names the missing permission.

use std::sync::atomic::{AtomicBool, Ordering};

use client::v3::{Code, Status};
use client::{ClientError, ErrorKind, OperatorError, Security};
use etcd_proto::Error;

static LACKED_LOGIN: AtomicBool = AtomicBool::new(false);

/// Whether a node has asked this process for a login, and it had none to send.
pub fn lacked_login() -> bool {
    LACKED_LOGIN.load(Ordering::Relaxed)
}

/// Whether the credentials are missing or insufficient, which no retry changes.
pub fn is_denied(error: &OperatorError) -> bool {
    matches!(error, OperatorError::Refused { status: 401 | 403, .. })
}

/// Whether a gRPC call failed because the credentials are missing or insufficient.
pub fn is_denied_call(status: &Status) -> bool {
    lacks_login(status) || status.code() == Code::PermissionDenied
}

/// Whether a v2 request failed because the credentials are missing or insufficient.
pub fn is_denied_v2(error: &ClientError) -> bool {
    matches!(error.kind, ErrorKind::Status { status: 401 | 403, .. })
}

fn lacks_login(status: &Status) -> bool {
    let error = Error::new(i32::from(status.code()).into(), status.message());
    status.code() == Code::Unauthenticated || matches!(error, Error::UserEmpty | Error::AuthFailed)
}

pub fn explain(mut error: OperatorError) -> OperatorError {
    if let OperatorError::Refused { url, status: 401, message, .. } = &mut error {
        *message = describe(url, message);
    }
    error
}

/// Adds advice on logging in to a 401 error of the v2 API. Other errors are unchanged.
pub fn explain_v2(mut error: ClientError) -> ClientError {
    if let ErrorKind::Status { status: 401, message, .. } = &mut error.kind {
        *message = describe(&error.endpoint, message);
    }
    error
}

/// Returns the message of a gRPC status, with a missing or wrong login explained.
pub fn explain_call(url: &str, status: &Status) -> String {
    if lacks_login(status) { describe(url, status.message()) } else { status.message().into() }
}

fn describe(url: &str, reason: &str) -> String {
    // Keep only the first sentence. The rest names a header to send, which this tool sets itself.
    let reason = reason.split(". ").next().unwrap_or_default();
    let has_login = Security::sends_token_to(url);
    LACKED_LOGIN.fetch_or(!has_login, Ordering::Relaxed);
    match has_login {
        true => format!("the login is wrong ({reason}); check the name and password, or the token"),
        false => format!(
            "a login is needed ({reason}); set GRYADKA_TOKEN to a token or to NAME:PASSWORD"
        ),
    }
}
