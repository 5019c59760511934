//! Counts large responses until they are sent, so that clients that do not read cannot fill the
//! memory. The node disconnects such clients after [`crate::serving::SEND_TIMEOUT`].

use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll};

use actix_web::HttpResponse;
use actix_web::body::{BodySize, BoxBody, MessageBody};
use actix_web::web::Bytes;
use requests::Service;
use requests::clients::Transfer;
use requests::context::context;
use requests::memory::{Reservation, SMALL_BYTES};
use tokio::time::Instant;

use crate::kv::Refusal;

/// Runs a read, and reserves memory for its response.
///
/// Only the read can tell how large that is. So a response that does not fit is dropped, and the
/// read is repeated once the memory is reserved. Waiting requests therefore hold nothing.
pub async fn read<E: From<Refusal>>(
    respond: impl AsyncFn() -> Result<HttpResponse, E>,
) -> Result<HttpResponse, E> {
    let (mut memory, mut deadline) = (context().memory().read_responses.nothing(), None);
    loop {
        let response = respond().await?;
        let Some(bytes) = large_size(&response) else { return Ok(response) };
        if memory.try_resize(bytes) {
            return Ok(counted(response, memory));
        }
        drop((response, memory));
        let deadline = *deadline.get_or_insert_with(|| Instant::now() + Service::TIMEOUT);
        // The margin allows for data that grows meanwhile.
        memory = context().memory().read_responses.reserve(bytes + bytes / 8, deadline).await?;
    }
}

/// Reserves memory for the response to a write, which cannot be repeated. Streams and the
/// results of [`read`] pass unchanged.
pub async fn write(response: HttpResponse) -> Result<HttpResponse, Refusal> {
    let Some(bytes) = large_size(&response) else { return Ok(response) };
    let (head, body) = response.into_parts();
    let response = match body.try_into_bytes() {
        Ok(body) => head.set_body(BoxBody::new(body)),
        Err(counted) => return Ok(head.set_body(counted)),
    };
    let node = context();
    let memory = node.memory();
    let fitting =
        memory.fit(memory.write_responses.nothing(), bytes, Instant::now() + Service::TIMEOUT);
    let why = "the outcome cannot be sent: too many large responses are in flight";
    Ok(counted(response, fitting.await.map_err(|_| Refusal::Unknown(why.into()))?))
}

fn large_size(response: &HttpResponse) -> Option<usize> {
    match response.body().size() {
        BodySize::Sized(bytes) if bytes > SMALL_BYTES as u64 => Some(bytes as usize),
        _ => None,
    }
}

fn counted(response: HttpResponse, memory: Reservation) -> HttpResponse {
    response.map_body(|_, body| match body.try_into_bytes() {
        Ok(bytes) => BoxBody::new(Sending { bytes, transfer: Transfer::begin(), _memory: memory }),
        Err(body) => body,
    })
}

/// A body that frees its reservation when it has left the node.
struct Sending {
    bytes: Bytes,
    transfer: Transfer,
    _memory: Reservation,
}

impl MessageBody for Sending {
    type Error = Infallible;

    fn size(&self) -> BodySize {
        BodySize::Sized(self.bytes.len() as u64)
    }

    /// Yields small chunks, so that most of it waits here, counted, and not in the connection's
    /// buffer.
    fn poll_next(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Bytes, Infallible>>> {
        if self.bytes.is_empty() {
            return Poll::Ready(None);
        }
        let length = self.bytes.len().min(SMALL_BYTES);
        self.transfer.advance(length);
        Poll::Ready(Some(Ok(self.bytes.split_to(length))))
    }
}
