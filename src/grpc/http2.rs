//! gRPC on one HTTP/2 connection.

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::task::{Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use etcd_proto::{Code, Error};
use futures::{StreamExt, stream};
use h2::server::{Builder, SendResponse};
use h2::{Reason, RecvStream, SendStream};
use http::header::CONTENT_TYPE;
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode};
use tokio::time::{sleep, timeout};
use tonic::Status;
use tonic::metadata::GRPC_CONTENT_TYPE;

use super::call::Messages;
use super::codec::Format;
use super::deadline::Deadline;
use super::error::api_error;
use super::identity::IdentityCache;
use super::method::Shape;
use super::methods::backlog_budget;
use super::requests::Inbox;
use super::server::{Metadata, Reply, Server};
use super::socket::Socket;
use super::unsent::Unsent;
use crate::http::connection::connections::Connection;
use crate::http::{SEND_TIMEOUT, Stream};
use crate::tls::Caller;

/// Calls in flight on a connection. More are rejected.
const MAX_CALLS: u32 = 10_000;
/// Above [`MAX_CALLS`], because clients queue calls beyond HTTP/2's limit without an error.
const MAX_STREAMS: u32 = MAX_CALLS + 1000;
/// What a call that waits for memory holds at most.
const STREAM_WINDOW_BYTES: u32 = 128 << 10;
/// Practically unlimited, so that streams whose requests wait cannot block the others, such as
/// renewals. The memory budgets bound what they hold instead.
const CONNECTION_WINDOW_BYTES: u32 = 1 << 30;
const MAX_HEADER_BYTES: u32 = 16 << 10;
const SEND_BUFFER_BYTES: usize = 128 << 10;
/// How long calls in flight may take after GOAWAY.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a connection beyond the cap stays open to report that.
const REJECT_TIME: Duration = Duration::from_secs(1);

/// Serves a connection until it closes. Dropping the future cancels its calls.
pub async fn serve(
    server: Rc<Server>,
    stream: Stream,
    connection: Connection,
    certificate: Option<Caller>,
) {
    let (identities, unsent, calls) = Default::default();
    let client = Rc::new(Client { server, connection, certificate, identities, unsent, calls });
    let (socket, should_close) = (Socket::new(stream), Cell::new(false));
    let mut serving = pin!(accept_calls(&client, socket.clone(), &should_close));
    tokio::select! {
        biased;
        result = socket.drive(&mut serving) => {
            return result.unwrap_or_else(|error| log::debug!("a gRPC connection failed: {error}"));
        }
        () = client.server.stopping.cancelled() => {}
        () = client.connection.dismissed() => {}
        () = client.stalled() => {}
        () = sleep(REJECT_TIME), if client.connection.check().is_err() => {}
    }
    should_close.set(true);
    let _ = timeout(CLOSE_TIMEOUT, socket.drive(serving)).await;
}

/// Runs each call as a task of the event loop. Sends GOAWAY once `should_close` is set.
async fn accept_calls(
    client: &Rc<Client>,
    socket: Socket,
    should_close: &Cell<bool>,
) -> Result<(), h2::Error> {
    let mut connection = Builder::new()
        .max_concurrent_streams(MAX_STREAMS)
        // A client whose deadlines expire together cancels many calls at once.
        .max_pending_accept_reset_streams(MAX_STREAMS as usize)
        .initial_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        // h2 would close the connection on a burst of small frames, and never forgets those of
        // rejected streams. It holds only one turn's frames here, because every `Inbox` takes
        // its own before the socket is read again.
        .data_frame_budget(usize::MAX)
        .max_header_list_size(MAX_HEADER_BYTES)
        .max_send_buffer_size(SEND_BUFFER_BYTES)
        .handshake(socket)
        .await?;
    poll_fn(|context| {
        if should_close.take() {
            connection.graceful_shutdown();
        }
        while let Some((request, response)) = ready!(connection.poll_accept(context)).transpose()? {
            tokio::task::spawn_local(Box::pin(run(InFlight::begin(client), request, response)));
        }
        Poll::Ready(Ok(()))
    })
    .await
}

/// What the calls of a connection share.
struct Client {
    server: Rc<Server>,
    connection: Connection,
    certificate: Option<Caller>,
    identities: IdentityCache,
    unsent: Unsent,
    calls: Cell<u32>,
}

impl Client {
    async fn call(&self, head: Parts, inbox: &Inbox) -> Result<Messages<Bytes>, Error> {
        self.connection.check().map_err(api_error)?;
        if self.calls.get() > MAX_CALLS {
            return Err(Error::TooManyRequests);
        }
        let endpoint = self.server.find(head.uri.path())?;
        let header = |name| head.headers.get(name).map(HeaderValue::as_bytes);
        let is_gzip = match header("grpc-encoding") {
            None | Some(b"identity") => false,
            Some(b"gzip") => true,
            Some(_) => return Err(Error::new(Code::Unimplemented, "grpc-encoding must be gzip")),
        };
        if endpoint.method.shape != Shape::Unary {
            self.connection.join_watchers().map_err(api_error)?;
        }
        let metadata = Metadata {
            format: Format::Protobuf,
            credentials: header("token").or_else(|| header("authorization")),
            certificate: self.certificate.as_ref(),
            identities: &self.identities,
            requires_leader: header("hasleader") == Some(b"true"),
            deadline: Deadline::from_header(header("grpc-timeout"))?,
        };
        let is_unary = endpoint.method.shape == Shape::Unary;
        let reply = endpoint.call(metadata, inbox.messages(is_unary, is_gzip)).await?;
        if is_unary {
            inbox.release_message();
        }
        Ok(match reply {
            Reply::Message(small, None) => Box::pin(stream::iter([Ok(small)])),
            Reply::Message(large, Some(memory)) => {
                Box::pin(stream::iter(self.unsent.track(large, memory).map(Ok)))
            }
            Reply::Stream(chunks) => self.unsent.follow(chunks),
        })
    }

    /// Resolves when the client has stopped reading a large response or a stream.
    async fn stalled(&self) {
        while !self.unsent.check_stalled() {
            sleep(SEND_TIMEOUT).await;
        }
    }
}

/// Keeps a connection from counting as idle.
struct InFlight(Rc<Client>);

impl InFlight {
    fn begin(client: &Rc<Client>) -> InFlight {
        client.calls.set(client.calls.get() + 1);
        client.connection.set_busy(true);
        InFlight(client.clone())
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        self.0.calls.set(self.0.calls.get() - 1);
        self.0.connection.set_busy(self.0.calls.get() > 0);
    }
}

/// Serves one call, until it ends or the client cancels it.
async fn run(call: InFlight, request: Request<RecvStream>, response: SendResponse<Bytes>) {
    let (head, body) = request.into_parts();
    let inbox = Inbox::new(body, backlog_budget(head.uri.path()));
    let responding = pin!(respond(&call.0, head, &inbox, response));
    if let Err(error) = inbox.receive_during(responding).await {
        log::debug!("a gRPC call ended early: {error}");
    }
}

async fn respond(
    client: &Client,
    head: Parts,
    inbox: &Inbox,
    mut response: SendResponse<Bytes>,
) -> Result<(), h2::Error> {
    if !is_grpc(&head) {
        return advise_http1(&head, response);
    }
    let result = tokio::select! {
        biased;
        result = client.call(head, inbox) => result,
        reset = poll_fn(|context| response.poll_reset(context)) => return Err(reset?.into()),
    };
    match result {
        Ok(chunks) => {
            let mut head = Response::new(());
            head.headers_mut().insert(CONTENT_TYPE, GRPC_CONTENT_TYPE);
            send_body(response.send_response(head, false)?, chunks).await
        }
        Err(error) => {
            let mut head = status(&error).into_http();
            head.headers_mut().insert("grpc-accept-encoding", HeaderValue::from_static("gzip"));
            response.send_response(head, true).map(drop)
        }
    }
}

fn is_grpc(head: &Parts) -> bool {
    let content_type = head.headers.get(CONTENT_TYPE).map(HeaderValue::as_bytes);
    head.method == Method::POST
        && matches!(content_type, Some(b"application/grpc" | b"application/grpc+proto"))
}

fn advise_http1(request: &Parts, mut response: SendResponse<Bytes>) -> Result<(), h2::Error> {
    let advice = "HTTP/2 serves only gRPC here; use HTTP/1.1 for the other APIs\n";
    let mut head = Response::new(());
    *head.status_mut() = StatusCode::UNSUPPORTED_MEDIA_TYPE;
    let body = if request.method == Method::HEAD { "" } else { advice };
    response.send_response(head, false)?.send_data(body.into(), true)
}

fn status(error: &Error) -> Status {
    Status::new((error.code() as i32).into(), error.to_string())
}

/// Sends the encoded responses as fast as the client reads them, then the status in the trailers.
async fn send_body(
    mut stream: SendStream<Bytes>,
    mut chunks: Messages<Bytes>,
) -> Result<(), h2::Error> {
    let status = loop {
        let next = tokio::select! {
            biased;
            reset = poll_fn(|context| stream.poll_reset(context)) => return Err(reset?.into()),
            next = chunks.next() => next,
        };
        let chunk = match next {
            Some(Ok(chunk)) => chunk,
            Some(Err(error)) => break status(&error),
            None => break Status::ok(""),
        };
        // h2 raises the claim to the chunk's length. Claiming earlier would let idle streams
        // hold the connection's window.
        stream.reserve_capacity(1);
        while stream.capacity() == 0 {
            poll_fn(|context| stream.poll_capacity(context)).await.ok_or(Reason::CANCEL)??;
        }
        stream.send_data(chunk, false)?;
    };
    let mut trailers = HeaderMap::new();
    status.add_header(&mut trailers).map_err(|_| Reason::INTERNAL_ERROR)?;
    stream.reserve_capacity(0);
    stream.send_trailers(trailers)
}
