//! What can go wrong with a request, and what that says about its effect.

use std::time::Duration;

use awc::error::{ConnectError, SendRequestError};
use rustls::CertificateError::{BadSignature, UnknownIssuer};
use rustls::Error::{InvalidCertificate, InvalidMessage};
use rustls::InvalidMessage::InvalidContentType;

use super::security::AUTHORITIES_VARIABLE;

/// The start of the message of a failed [`ClusterPin::check`](crate::ClusterPin::check). This
/// prefix identifies the error, because applications match [`ErrorKind`] and [`ClientError`]
/// exhaustively, so neither can gain a variant or a field.
pub(super) const CLUSTER_MISMATCH: &str = "cluster ID mismatch";

/// A request that got no usable response.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{endpoint}: {kind}")]
pub struct ClientError {
    /// The base URL of the node.
    pub endpoint: String,
    /// The kind of failure: in connecting, in waiting for the response, or in the response itself.
    pub kind: ErrorKind,
    /// True when the request would have changed something.
    pub mutation: bool,
}

/// What went wrong with a request.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ErrorKind {
    /// No connection, so nothing was sent.
    #[error("cannot connect: {0}")]
    Connect(String),
    /// The client connected, but got no complete response within the request timeout.
    #[error("no response within {}", humantime::format_duration(*.0))]
    Timeout(Duration),
    /// The client connected, but the connection broke before the response was complete.
    #[error("the connection broke: {0}")]
    Closed(String),
    /// The response has an error status, other than for a missing key or a failed precondition.
    #[error("{}", describe_status(*.status, *.error_code, .message))]
    Status {
        /// The HTTP status.
        status: u16,
        /// The outcome of the request, if the response states it.
        outcome: Option<StatedOutcome>,
        /// etcd's error code.
        error_code: Option<u16>,
        /// The server's error message, which may be empty.
        message: String,
    },
    /// The name belongs to a directory, not a key.
    #[error("the key is a directory")]
    IsDirectory,
    /// The response has a success status, but an invalid body.
    #[error("invalid response: {0}")]
    BadBody(String),
}

/// The outcome that a gryadka node reports for a request that it did not complete.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StatedOutcome {
    /// The request had no effect, and will have none.
    Failed,
    /// The request may have taken effect, or may still do so.
    Unknown,
}

impl From<SendRequestError> for ErrorKind {
    fn from(error: SendRequestError) -> Self {
        match error {
            // awc reports it this way if the stream ends before the response.
            SendRequestError::Connect(ConnectError::Disconnected) => {
                ErrorKind::Closed("no response received".to_owned())
            }
            SendRequestError::Connect(error) => ErrorKind::Connect(described(&error)),
            SendRequestError::Url(error) => ErrorKind::Connect(error.to_string()),
            error => ErrorKind::Closed(error.to_string()),
        }
    }
}

/// Describes a connection failure, with advice if TLS is the cause.
fn described(error: &ConnectError) -> String {
    let variable = AUTHORITIES_VARIABLE;
    match error {
        ConnectError::SslIsNotSupported => format!(
            "https needs the CA certificate that signed the node certificates: set \
             {variable}"
        ),
        ConnectError::Io(error) => match error.get_ref().and_then(|it| it.downcast_ref()) {
            Some(InvalidCertificate(UnknownIssuer | BadSignature)) => {
                format!("{error}; set {variable} to the node's CA certificate")
            }
            Some(InvalidMessage(InvalidContentType)) => {
                format!("{error}; this port does not use TLS, so write http://")
            }
            _ => error.to_string(),
        },
        ConnectError::Resolver(error) => error.to_string(),
        error => error.to_string(),
    }
}

impl ClientError {
    /// True when the request may have taken effect, or may do so yet. A
    /// read never does.
    ///
    /// A request counts as failed only if that is certain: there was no connection, the status is
    /// 4xx (including 429), or the response says so. Any other server error leaves the outcome
    /// unknown, because etcd responds to a proposal that timed out with a plain 500.
    pub fn is_unknown(&self) -> bool {
        self.mutation
            && match &self.kind {
                ErrorKind::Connect(_) => false,
                ErrorKind::Timeout(_) | ErrorKind::Closed(_) | ErrorKind::BadBody(_) => true,
                ErrorKind::IsDirectory => false,
                ErrorKind::Status { status, outcome, .. } => match outcome {
                    Some(StatedOutcome::Failed) => false,
                    Some(StatedOutcome::Unknown) => true,
                    None => *status >= 500,
                },
            }
    }

    /// True when the error is transient, so that a retry may succeed.
    pub fn may_pass(&self) -> bool {
        match &self.kind {
            ErrorKind::Connect(_) | ErrorKind::Timeout(_) | ErrorKind::Closed(_) => true,
            ErrorKind::Status { status, .. } => matches!(status, 408 | 429 | 500..),
            ErrorKind::IsDirectory | ErrorKind::BadBody(_) => false,
        }
    }

    /// True when the node belongs to a different cluster than the one that this client began with,
    /// as after a restore or a recovery. If the error is not [transient](Self::may_pass), no node
    /// of the original cluster responds, and only a new connection can use the new cluster.
    pub fn is_cluster_mismatch(&self) -> bool {
        match &self.kind {
            ErrorKind::Connect(message)
            | ErrorKind::BadBody(message)
            | ErrorKind::Status { message, .. } => message.starts_with(CLUSTER_MISMATCH),
            ErrorKind::Timeout(_) | ErrorKind::Closed(_) | ErrorKind::IsDirectory => false,
        }
    }

    /// Turns a cluster ID mismatch from a transient connection error into a permanent 409, the
    /// status that an `Operator` reports for it.
    pub(super) fn make_mismatch_permanent(&mut self) {
        if let ErrorKind::Connect(message) = &self.kind
            && self.is_cluster_mismatch()
        {
            let (outcome, message) = (Some(StatedOutcome::Failed), message.clone());
            self.kind = ErrorKind::Status { status: 409, outcome, error_code: None, message };
        }
    }

    /// True when the network failed, as opposed to the node returning an error.
    pub fn is_network(&self) -> bool {
        matches!(self.kind, ErrorKind::Connect(_) | ErrorKind::Timeout(_) | ErrorKind::Closed(_))
    }
}

fn describe_status(status: u16, error_code: Option<u16>, message: &str) -> String {
    if message.starts_with(CLUSTER_MISMATCH) {
        return message.to_owned();
    }
    let code = error_code.map_or_default(|code| format!(", error {code}"));
    if status == 404 && error_code.is_none() {
        return "status 404: no v2 keys API here. If this is the client port, the server has only v3 \
                keys: use those, or start the server with --enable-v2"
            .into();
    }
    let reason = if message.is_empty() { String::new() } else { format!(": {message}") };
    format!("status {status}{code}{reason}")
}
