//! The outcome of a request, as a label for the metrics.
//!
//! The status code does not always say: `/change` returns 400 for a write that may have
//! succeeded and 200 for a failed comparison. Such responses carry an [`Outcome`] as an extension.

use actix_web::HttpResponse;
use actix_web::http::StatusCode;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Outcome {
    Done,
    /// The state of the key did not permit the request.
    Precondition,
    /// The request was invalid or not authorized.
    Refused,
    /// The cluster could not run the request, so it had no effect.
    Failed,
    /// The request may have taken effect.
    Unknown,
}

impl Outcome {
    pub const COUNT: usize = Outcome::Unknown as usize + 1;

    pub fn of(response: &HttpResponse) -> Outcome {
        response.extensions().get().copied().unwrap_or_else(|| response.status().into())
    }

    pub fn attach(self, mut response: HttpResponse) -> HttpResponse {
        response.extensions_mut().insert(self);
        response
    }

    pub fn label(self) -> &'static str {
        match self {
            Outcome::Done => "done",
            Outcome::Precondition => "precondition",
            Outcome::Refused => "refused",
            Outcome::Failed => "failed",
            Outcome::Unknown => "unknown",
        }
    }
}

impl From<StatusCode> for Outcome {
    fn from(status: StatusCode) -> Self {
        match status {
            StatusCode::GATEWAY_TIMEOUT => Outcome::Unknown,
            StatusCode::NOT_FOUND | StatusCode::CONFLICT | StatusCode::PRECONDITION_FAILED => {
                Outcome::Precondition
            }
            StatusCode::TOO_MANY_REQUESTS => Outcome::Failed,
            status if status.is_server_error() => Outcome::Failed,
            status if status.is_client_error() => Outcome::Refused,
            _ => Outcome::Done,
        }
    }
}
