//! The header that carries a request ID, so that a retried request takes effect only once.

use actix_web::HttpRequest;
use kv::{BadRequestId, RequestId};

use crate::frontend::ApiError;

/// The header, as in draft-ietf-httpapi-idempotency-key-header; its value is
/// taken as it is, quotes included.
pub const HEADER: &str = "Idempotency-Key";

/// The request ID that the client sent, if any.
pub fn request_id(request: &HttpRequest) -> Result<Option<RequestId>, ApiError> {
    let mut values = request.headers().get_all(HEADER);
    let Some(value) = values.next() else { return Ok(None) };
    if values.next().is_some() {
        return Err(ApiError::Malformed(format!("{HEADER}: more than one is given")));
    }
    let text = value.to_str().map_err(|_| BadRequestId)?;
    Ok(Some(RequestId::try_from(text)?))
}
