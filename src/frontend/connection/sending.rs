//! Counts large responses until they are sent, so that clients that do not read cannot fill the
//! memory. The node disconnects such clients after [`crate::frontend::SEND_TIMEOUT`].

use std::sync::Arc;

use actix_web::HttpResponse;
use actix_web::body::{BodySize, BoxBody, MessageBody, SizedStream};
use kv::RequestError;
use service::Service;
use service::memory::{Outgoing, Reservation, SMALL_BYTES};
use service::node::context::Context;
use tokio::time::Instant;

/// Runs a read, and reserves memory for its response.
///
/// The size is known only after the read. So a response that does not fit is dropped, and the
/// read is repeated once the memory is reserved. Waiting requests therefore hold nothing.
pub async fn read<E: From<RequestError>>(
    context: &Arc<Context>,
    respond: impl AsyncFn() -> Result<HttpResponse, E>,
) -> Result<HttpResponse, E> {
    let (mut memory, mut deadline) = (context.memory().read_responses.nothing(), None);
    loop {
        let response = respond().await?;
        let Some(bytes) = large_size(&response) else { return Ok(response) };
        if memory.try_resize(bytes) {
            return Ok(counted(context, response, memory));
        }
        drop((response, memory));
        let deadline = *deadline.get_or_insert_with(|| Instant::now() + Service::REQUEST_TIMEOUT);
        // Reserve an eighth more, in case the data grows before the read is repeated.
        memory = context.memory().read_responses.reserve(bytes + bytes / 8, deadline).await?;
        // Return this reservation's share of the common pool, which the repeated read may need.
        memory.release_pool();
    }
}

/// Reserves memory for the response to a write, which cannot be repeated. Streams and the
/// results of [`read`] pass unchanged.
pub async fn write(
    context: &Arc<Context>,
    response: HttpResponse,
) -> Result<HttpResponse, RequestError> {
    let Some(bytes) = large_size(&response) else { return Ok(response) };
    let (head, body) = response.into_parts();
    let response = match body.try_into_bytes() {
        Ok(body) => head.set_body(BoxBody::new(body)),
        Err(counted) => return Ok(head.set_body(counted)),
    };
    let memory = context.memory();
    let fitting = memory.fit(
        memory.write_responses.nothing(),
        bytes,
        Instant::now() + Service::REQUEST_TIMEOUT,
    );
    let why = "the outcome cannot be sent: too many large responses are in flight";
    Ok(counted(context, response, fitting.await.map_err(|_| RequestError::Unknown(why.into()))?))
}

fn large_size(response: &HttpResponse) -> Option<usize> {
    match response.body().size() {
        BodySize::Sized(bytes) if bytes > SMALL_BYTES as u64 => Some(bytes as usize),
        _ => None,
    }
}

fn counted(context: &Arc<Context>, response: HttpResponse, memory: Reservation) -> HttpResponse {
    response.map_body(|_, body| match body.try_into_bytes() {
        Ok(bytes) => {
            let length = bytes.len() as u64;
            // Send small chunks, so that little unaccounted data waits in the connection's buffer.
            let chunks = Outgoing::new(context.clone(), bytes, memory).into_chunks(SMALL_BYTES);
            BoxBody::new(SizedStream::new(length, chunks))
        }
        Err(body) => body,
    })
}
