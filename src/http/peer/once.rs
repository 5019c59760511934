//! Deduplicates resent batches: only the first copy is served, and every copy gets its response.

use actix_web::http::StatusCode;
use actix_web::web::Bytes;
use actix_web::{HttpRequest, HttpResponse};
use peer::{Arrival, SESSION_HEADER, Sessions, TOO_SLOW, Ticket};

/// A status and a body.
pub type Response = (StatusCode, Bytes);

/// The response when the outcome is unknown: the batch may have been served.
pub const UNANSWERED: Response =
    (StatusCode::SERVICE_UNAVAILABLE, Bytes::from_static(TOO_SLOW.as_bytes()));
/// The response to a batch whose ID is invalid or unknown. The batch was not served.
const UNKNOWN: Response = (StatusCode::NOT_FOUND, Bytes::from_static(b"unknown session\n"));
/// The largest response that is kept for answering resent copies of its batch.
const MAX_KEPT_BYTES: usize = 256 << 10;

static SESSIONS: Sessions<Response> = Sessions::new();

/// Runs `process` once per batch ID (the `Ticket` in the path); a resent copy waits for the first
/// copy's response. A request without an ID is always run, and one with an unknown ID gets 404.
pub async fn respond(
    request: &HttpRequest,
    process: impl Future<Output = Response> + 'static,
) -> HttpResponse {
    let path = request.match_info().unprocessed();
    let (status, body) = match (!path.is_empty()).then(|| Ticket::from_path(path)) {
        None => process.await,
        Some(Some(ticket)) => process_once(ticket, process).await,
        Some(None) => UNKNOWN,
    };
    let mut response = HttpResponse::build(status);
    if status.is_success() {
        response.content_type("application/octet-stream");
        if request.headers().contains_key(SESSION_HEADER) {
            response.insert_header((SESSION_HEADER, SESSIONS.open()));
        }
    }
    response.body(body)
}

async fn process_once(
    ticket: Ticket,
    process: impl Future<Output = Response> + 'static,
) -> Response {
    match SESSIONS.arrive(ticket) {
        Arrival::First(copies) => {
            // Spawn the work, so that it goes on if the sender drops this connection and resends.
            let task = actix::spawn(async move {
                let response = process.await;
                copies.send_replace((response.1.len() <= MAX_KEPT_BYTES).then(|| response.clone()));
                response
            });
            task.await.unwrap_or(UNANSWERED)
        }
        Arrival::Copy(mut first) => {
            let response = first.wait_for(Option::is_some).await;
            response.ok().and_then(|response| response.clone()).unwrap_or(UNANSWERED)
        }
        Arrival::Unknown => UNKNOWN,
    }
}
