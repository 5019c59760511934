//! Why a request to a peer listener failed.

use std::io;

use awc::error::{ConnectError, SendRequestError};
use client::ErrorKind;
use tokio_rustls::rustls;

use super::http1::Response;
use crate::former_errors::asks_for_tls;

#[derive(Debug, thiserror::Error)]
#[error("{text}")]
pub struct CallError {
    pub text: String,
    /// The cause, if TLS failed.
    pub tls: Option<Box<rustls::Error>>,
    /// Whether a TLS listener has rejected the request for being plain HTTP.
    pub needs_tls: bool,
    /// Whether the peer accepted the connection, and then ended it.
    pub was_connected: bool,
}

impl CallError {
    /// The error for a response with an error status.
    pub(crate) fn rejected(text: String, response: &Response) -> Self {
        let needs_tls = response.header("gryadka-needs-tls").is_some();
        CallError { needs_tls: needs_tls || asks_for_tls(&response.body), ..text.into() }
    }
}

impl From<String> for CallError {
    fn from(text: String) -> Self {
        CallError { text, tls: None, needs_tls: false, was_connected: false }
    }
}

impl From<ConnectError> for CallError {
    fn from(error: ConnectError) -> Self {
        let tls = if let ConnectError::Io(error) = &error { tls_cause(error) } else { None };
        // Reword two errors: the client library suggests environment variables that nodes ignore.
        let why = match error {
            ConnectError::SslIsNotSupported => "https needs this node's peer certificate".into(),
            ConnectError::Io(error) => error.to_string(),
            error => return ErrorKind::from(SendRequestError::Connect(error)).to_string().into(),
        };
        CallError {
            was_connected: tls.is_some(),
            tls,
            ..ErrorKind::Connect(why).to_string().into()
        }
    }
}

/// Converts an I/O error on a connection that was already open.
impl From<io::Error> for CallError {
    fn from(error: io::Error) -> Self {
        CallError {
            tls: tls_cause(&error),
            was_connected: true,
            ..ErrorKind::Closed(error.to_string()).to_string().into()
        }
    }
}

fn tls_cause(error: &io::Error) -> Option<Box<rustls::Error>> {
    error.get_ref()?.downcast_ref().cloned().map(Box::new)
}
