//! Why a request to a peer listener failed.

use std::io;

use awc::error::{ConnectError, SendRequestError};
use client::ErrorKind;
use tokio_rustls::rustls;

#[derive(Debug, thiserror::Error)]
#[error("{text}")]
pub struct CallError {
    pub text: String,
    /// The cause, if TLS failed.
    pub tls: Option<Box<rustls::Error>>,
}

impl From<String> for CallError {
    fn from(text: String) -> Self {
        CallError { text, tls: None }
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
        CallError { text: ErrorKind::Connect(why).to_string(), tls }
    }
}

/// Converts an I/O error on a connection that was already open.
impl From<io::Error> for CallError {
    fn from(error: io::Error) -> Self {
        CallError { text: ErrorKind::Closed(error.to_string()).to_string(), tls: tls_cause(&error) }
    }
}

fn tls_cause(error: &io::Error) -> Option<Box<rustls::Error>> {
    error.get_ref()?.downcast_ref().cloned().map(Box::new)
}
