//! Sends the result of a gRPC call on its HTTP/2 stream.
//!
//! A large message comes with a memory reservation, and is sent in chunks by an `Outgoing`, which
//! may move it to disk (*spool* it) if the client reads slowly. `unsent` detects a client that has
//! stopped reading. In h2's calls, the boolean argument says whether the frame ends the stream.

use std::future::poll_fn;
use std::sync::Arc;

use bytes::Bytes;
use etcd_proto::Error;
use futures::StreamExt;
use h2::server::SendResponse;
use h2::{Reason, SendStream};
use http::header::CONTENT_TYPE;
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Response, StatusCode};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use service::memory::Outgoing;
use service::node::context::Context;

use super::slow_readers::{CHUNK_BYTES, SlowReaderTracker};
use crate::grpc::call::Messages;
use crate::grpc::endpoint::Reply;

/// How many chunks of a large message are queued in h2 at once, so that they leave in few writes.
const QUEUED_CHUNKS: usize = 16;

static STATUS: HeaderName = HeaderName::from_static("grpc-status");
static OK: HeaderValue = HeaderValue::from_static("0");
static GRPC_CONTENT_TYPE: HeaderValue = HeaderValue::from_static("application/grpc");
/// The ASCII characters that gRPC's grammar escapes in a message. Escaping more would break the
/// clients that compare the header without decoding it, such as Erlang's.
const ESCAPED: &AsciiSet = &CONTROLS.add(b'%');

/// Sends the headers, the messages, and the status in the trailers.
pub async fn send_reply(
    context: &Arc<Context>,
    mut response: SendResponse<Bytes>,
    reply: Reply,
    unsent: &SlowReaderTracker,
) -> Result<(), h2::Error> {
    let mut stream = {
        let mut head = Response::new(());
        head.headers_mut().insert(CONTENT_TYPE, GRPC_CONTENT_TYPE.clone());
        response.send_response(head, false)?
    };
    let mut error = None;
    match reply {
        Reply::Message(small, None) => {
            // Waiting here keeps the call in flight, so its connection is not closed as idle.
            wait_for_room(&mut stream).await?;
            stream.send_data(small, false)?;
        }
        Reply::Message(large, Some(memory)) => {
            let outgoing = Outgoing::new(context.clone(), large, memory);
            Box::pin(send_large(&mut stream, outgoing, unsent)).await?;
        }
        Reply::Stream(chunks) => error = send_stream(&mut stream, unsent.follow(chunks)).await?,
    }
    let mut trailers = HeaderMap::new();
    match error {
        None => _ = trailers.insert(STATUS.clone(), OK.clone()),
        Some(error) => add_status(&mut trailers, &error),
    }
    stream.send_trailers(trailers)
}

/// Ends a call that has sent nothing.
pub fn send_error(mut response: SendResponse<Bytes>, error: &Error) -> Result<(), h2::Error> {
    let mut head = Response::new(());
    head.headers_mut().insert(CONTENT_TYPE, GRPC_CONTENT_TYPE.clone());
    add_status(head.headers_mut(), error);
    head.headers_mut().insert("grpc-accept-encoding", HeaderValue::from_static("gzip"));
    response.send_response(head, true).map(drop)
}

/// Responds to a request that is not gRPC.
pub fn advise_http1(request: &Parts, mut response: SendResponse<Bytes>) -> Result<(), h2::Error> {
    let advice = "HTTP/2 serves only gRPC here; use HTTP/1.1 for the other APIs\n";
    let mut head = Response::new(());
    *head.status_mut() = StatusCode::UNSUPPORTED_MEDIA_TYPE;
    let body = if request.method == Method::HEAD { "" } else { advice };
    response.send_response(head, false)?.send_data(body.into(), true)
}

fn add_status(headers: &mut HeaderMap, error: &Error) {
    let message = utf8_percent_encode(&error.to_string(), ESCAPED).to_string();
    headers.insert(STATUS.clone(), (error.code() as i32).into());
    headers.insert("grpc-message", message.try_into().expect("it is printable ASCII"));
}

/// Sends a large message. The last chunk waits for room, so the call stays in flight until then.
async fn send_large(
    stream: &mut SendStream<Bytes>,
    mut outgoing: Outgoing,
    unsent: &SlowReaderTracker,
) -> Result<(), h2::Error> {
    let track = unsent.track();
    for position in 0_usize.. {
        let remaining_bytes = outgoing.remaining_bytes();
        if remaining_bytes == 0 {
            break;
        }
        if position.is_multiple_of(QUEUED_CHUNKS)
            || remaining_bytes <= CHUNK_BYTES
            || outgoing.is_spooled()
        {
            wait_for_room(stream).await?;
        }
        let chunk = outgoing.next_chunk(CHUNK_BYTES).await.or(Err(Reason::INTERNAL_ERROR))?;
        stream.send_data(track(chunk), false)?;
    }
    stream.reserve_capacity(0);
    Ok(())
}

/// Sends chunks as fast as the client reads them, and returns the error that ended them.
async fn send_stream(
    stream: &mut SendStream<Bytes>,
    mut chunks: Messages<Bytes>,
) -> Result<Option<Error>, h2::Error> {
    loop {
        let next = tokio::select! {
            biased;
            reset = poll_fn(|context| stream.poll_reset(context)) => return Err(reset?.into()),
            next = chunks.next() => next,
        };
        let Some(Ok(chunk)) = next else {
            stream.reserve_capacity(0);
            return Ok(next.and_then(Result::err));
        };
        wait_for_room(stream).await?;
        stream.send_data(chunk, false)?;
    }
}

/// Waits for flow-control capacity. It asks for one byte, which h2 raises to the length of the next
/// chunk. Call it only when a chunk is ready, or idle streams would hold the connection's window.
async fn wait_for_room(stream: &mut SendStream<Bytes>) -> Result<(), h2::Error> {
    stream.reserve_capacity(1);
    while stream.capacity() == 0 {
        poll_fn(|context| stream.poll_capacity(context)).await.ok_or(Reason::CANCEL)??;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use etcd_proto::Code;

    use super::*;

    #[test]
    fn a_message_is_escaped_as_etcd_escapes_it() {
        let mut headers = HeaderMap::new();
        add_status(&mut headers, &Error::new(Code::NotFound, "a \"b\" <#?{`}>~ 5%\n\x7f\u{e9}"));
        assert_eq!(headers["grpc-status"], "5");
        assert_eq!(headers["grpc-message"], "a \"b\" <#?{`}>~ 5%25%0A%7F%C3%A9");
    }
}
