//! Why a request to a peer listener failed.

use actix_web::error::ParseError;
use awc::error::{ConnectError, SendRequestError};
use tokio_rustls::rustls;

use crate::client::ErrorKind;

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

impl From<SendRequestError> for CallError {
    fn from(error: SendRequestError) -> Self {
        let cause = match &error {
            SendRequestError::Connect(ConnectError::Io(error))
            | SendRequestError::Send(error)
            | SendRequestError::Response(ParseError::Io(error)) => error.get_ref(),
            _ => None,
        };
        let tls = cause.and_then(|it| it.downcast_ref().cloned()).map(Box::new);
        CallError { text: ErrorKind::from(error).to_string(), tls }
    }
}
