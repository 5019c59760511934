//! `ApiError`, and the only mapping from errors to HTTP status codes.

use actix_web::http::StatusCode;
use actix_web::http::header::{ALLOW, CONNECTION, WWW_AUTHENTICATE};
use actix_web::{HttpResponse, ResponseError};
use kv::v2::Failure;
use kv::{BadConsistency, BadKey, BadRequestId, RequestError};
use raft::ChangeError;
use serde_json::json;

/// The reason that a request failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ApiError {
    /// The request is malformed.
    #[error("{0}")]
    Malformed(String),
    /// The request is not permitted on this listener, or for this client.
    #[error("{0}")]
    Forbidden(String),
    /// The client is not authenticated.
    #[error(
        "{0} Send Authorization: Bearer TOKEN, or use Basic authentication with the token as the \
         password; the command-line tools read GRYADKA_TOKEN"
    )]
    Unauthorized(&'static str),
    /// The request's `Host` is not a trusted name for this node.
    #[error(
        "untrusted Host {0:?} (DNS rebinding protection); to use this name, set \
         --host-whitelist=local,NAME, or GRYADKA_HOST_WHITELIST on gryadka and raftkvd. The entry \
         `local` stands for localhost, IP addresses and the node's own names"
    )]
    Misdirected(String),
    /// The body's `Content-Type` is not the one that the resource accepts.
    #[error("send the body as {0} (curl -H 'Content-Type: {0}')")]
    MediaType(&'static str),
    /// There is no such resource.
    #[error("{0}")]
    NotFound(String),
    /// The request conflicts with the current state.
    #[error("{0}")]
    Conflict(String),
    /// The resource does not support the method.
    #[error("use {0} here")]
    MethodNotAllowed(&'static str),
    /// A key, a value or a body exceeds its size limit.
    #[error("{0}")]
    TooLarge(String),
    /// The body arrived in so many small chunks that it is too costly to read.
    #[error(
        "the body came in {pieces} chunks for {length} bytes; send larger chunks, of at least a \
         few hundred bytes"
    )]
    TooFragmented {
        /// The number of chunks.
        pieces: usize,
        /// Their total length in bytes.
        length: usize,
    },
    /// The body did not arrive within this many seconds.
    #[error("the body did not arrive within {0} s")]
    TooSlow(u64),
    /// The node has reached this connection limit.
    #[error("the node serves {0} connections already; close some or use another node")]
    TooManyConnections(usize),
    /// The consensus protocol did not complete the request.
    #[error(transparent)]
    Refused(#[from] RequestError),
}

impl ApiError {
    /// The HTTP status and the [outcome](Self::outcome).
    fn classify(&self) -> (StatusCode, Option<&'static str>) {
        use RequestError::{
            Blocked, Failed, Full, IdReused, Overloaded, Stopped, Stopping, Superseded, TooLarge,
            Unknown,
        };
        let failed = Some("failed");
        match self {
            Self::Malformed(_) | Self::TooFragmented { .. } => (StatusCode::BAD_REQUEST, None),
            Self::Forbidden(_) => (StatusCode::FORBIDDEN, None),
            Self::Unauthorized(_) => (StatusCode::UNAUTHORIZED, None),
            Self::Misdirected(_) => (StatusCode::MISDIRECTED_REQUEST, None),
            Self::MediaType(_) => (StatusCode::UNSUPPORTED_MEDIA_TYPE, None),
            Self::NotFound(_) => (StatusCode::NOT_FOUND, None),
            Self::Conflict(_) => (StatusCode::CONFLICT, None),
            Self::MethodNotAllowed(_) => (StatusCode::METHOD_NOT_ALLOWED, None),
            Self::TooLarge(_) | Self::Refused(TooLarge(_)) => (StatusCode::PAYLOAD_TOO_LARGE, None),
            Self::TooSlow(_) => (StatusCode::REQUEST_TIMEOUT, None),
            Self::Refused(IdReused | Superseded) => (StatusCode::UNPROCESSABLE_ENTITY, None),
            Self::Refused(Overloaded) => (StatusCode::TOO_MANY_REQUESTS, failed),
            Self::Refused(Failed(_) | Blocked(_) | Stopped(_) | Stopping)
            | Self::TooManyConnections(_) => (StatusCode::SERVICE_UNAVAILABLE, failed),
            Self::Refused(Full(_)) => (StatusCode::INSUFFICIENT_STORAGE, failed),
            Self::Refused(Unknown(_)) => (StatusCode::GATEWAY_TIMEOUT, Some("unknown")),
        }
    }

    /// `unknown` if the command may have run, `failed` if not, or `None` for a client error.
    pub(crate) fn outcome(&self) -> Option<&'static str> {
        self.classify().1
    }

    /// The start of a response: status and headers.
    pub(crate) fn response(&self) -> actix_web::HttpResponseBuilder {
        let mut response = HttpResponse::build(self.status_code());
        match self {
            ApiError::MethodNotAllowed(allowed) => {
                response.insert_header((ALLOW, *allowed));
            }
            ApiError::Unauthorized(_) => {
                // Use two headers: Chrome reads one challenge per header, or it offers no login.
                response.insert_header((WWW_AUTHENTICATE, "Basic realm=\"gryadka\""));
                response.append_header((WWW_AUTHENTICATE, "Bearer"));
            }
            // The rest of the body is not read, so the connection must close.
            ApiError::TooLarge(_)
            | ApiError::TooFragmented { .. }
            | ApiError::TooSlow(_)
            | ApiError::TooManyConnections(_)
            // A stopping node closes it too, so that the client does not reuse it.
            | ApiError::Refused(RequestError::Stopping) => {
                response.insert_header((CONNECTION, "close")).force_close();
            }
            ApiError::NotFound(_)
            | ApiError::Forbidden(_)
            | ApiError::Misdirected(_)
            | ApiError::MediaType(_)
            | ApiError::Conflict(_)
            | ApiError::Malformed(_)
            | ApiError::Refused(_) => {}
        }
        response
    }
}

impl From<BadKey> for ApiError {
    fn from(bad: BadKey) -> Self {
        match bad {
            BadKey::Empty => ApiError::Malformed(bad.to_string()),
            BadKey::TooLong => ApiError::TooLarge(bad.to_string()),
        }
    }
}

impl From<ChangeError> for ApiError {
    fn from(error: ChangeError) -> Self {
        match error {
            ChangeError::Conflict(why) => ApiError::Conflict(why),
            ChangeError::NotFound(why) => ApiError::NotFound(why),
            ChangeError::Refused(rejection) => rejection.into(),
        }
    }
}

impl From<Failure> for ApiError {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Rejected(error) => {
                ApiError::Conflict(format!("{:?}: {}", error.code, error.cause))
            }
            Failure::Refused(rejection) => rejection.into(),
        }
    }
}

impl From<BadConsistency> for ApiError {
    fn from(bad: BadConsistency) -> Self {
        ApiError::Malformed(bad.to_string())
    }
}

impl From<BadRequestId> for ApiError {
    fn from(bad: BadRequestId) -> Self {
        ApiError::Malformed(format!("Idempotency-Key: {bad}"))
    }
}

impl ResponseError for ApiError {
    fn status_code(&self) -> StatusCode {
        self.classify().0
    }

    fn error_response(&self) -> HttpResponse {
        let message = self.to_string();
        match self.outcome() {
            Some(outcome) => {
                self.response().json(json!({ "message": message, "outcome": outcome }))
            }
            None => self.response().json(json!({ "message": message })),
        }
    }
}
