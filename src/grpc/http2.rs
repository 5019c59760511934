//! gRPC on one HTTP/2 connection.

use std::cell::Cell;
use std::convert::Infallible;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use etcd_proto::{Code, Error};
use futures::{StreamExt, stream};
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode};
use http_body::Frame;
use http_body_util::{Either, Full};
use hyper::body::Incoming;
use hyper::server::conn::http2::Builder;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::time::{sleep, timeout};
use tonic::Status;
use tonic::metadata::GRPC_CONTENT_TYPE;

use super::call::Messages;
use super::codec::Format;
use super::error::api_error;
use super::identity::IdentityCache;
use super::method::Shape;
use super::requests;
use super::server::{Metadata, Reply, Server};
use super::socket::Socket;
use super::unsent::{SMALL_BYTES, Unsent};
use crate::http::connection::connections::Connection;
use crate::http::{SEND_TIMEOUT, Stream};
use crate::tls::Caller;

/// Calls in flight on a connection. More are rejected.
const MAX_CALLS: u32 = 10_000;
/// Above [`MAX_CALLS`], because clients queue calls beyond HTTP/2's limit without an error.
const MAX_STREAMS: u32 = MAX_CALLS + 1000;
const STREAM_WINDOW_BYTES: u32 = 512 << 10;
/// Several stream windows, so that a stream whose requests wait does not block the others.
const CONNECTION_WINDOW_BYTES: u32 = 4 * STREAM_WINDOW_BYTES;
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
    let service = service_fn(|request| Box::pin(respond(InFlight::begin(&client), request)));
    let socket = Socket::new(stream);
    let mut serving = pin!(
        Builder::new(EventLoop)
            .auto_date_header(false)
            .max_concurrent_streams(MAX_STREAMS)
            // A client whose deadlines expire together cancels many calls at once.
            .max_pending_accept_reset_streams(MAX_STREAMS as usize)
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .max_send_buf_size(SEND_BUFFER_BYTES)
            .serve_connection(TokioIo::new(socket.clone()), service)
    );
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
    serving.as_mut().graceful_shutdown();
    let _ = timeout(CLOSE_TIMEOUT, socket.drive(serving)).await;
}

/// Runs each call as a task of the node's event loop.
#[derive(Clone)]
struct EventLoop;

impl<F: Future<Output = ()> + 'static> hyper::rt::Executor<F> for EventLoop {
    fn execute(&self, call: F) {
        tokio::task::spawn_local(call);
    }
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
    async fn call(&self, request: Request<Incoming>) -> Result<Messages<Bytes>, Error> {
        self.connection.check().map_err(api_error)?;
        if self.calls.get() > MAX_CALLS {
            return Err(Error::TooManyRequests);
        }
        let (head, body) = request.into_parts();
        let endpoint = self.server.find(head.uri.path())?;
        let header = |name| head.headers.get(name).map(HeaderValue::as_bytes);
        if header("grpc-encoding").is_some_and(|encoding| encoding != b"identity") {
            return Err(Error::new(Code::Unimplemented, "compressed requests are not supported"));
        }
        if endpoint.method.shape != Shape::Unary {
            self.connection.join_watchers().map_err(api_error)?;
        }
        let metadata = Metadata {
            format: Format::Protobuf,
            credentials: header("token").or_else(|| header("authorization")),
            certificate: self.certificate.as_ref(),
            identities: &self.identities,
            requires_leader: header("hasleader") == Some(b"true"),
        };
        Ok(match endpoint.call(metadata, requests::messages(body)).await? {
            Reply::Message(it) if it.len() <= SMALL_BYTES => Box::pin(stream::iter([Ok(it)])),
            Reply::Message(large) => Box::pin(stream::iter(self.unsent.track(large)?.map(Ok))),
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

async fn respond(
    call: InFlight,
    request: Request<Incoming>,
) -> Result<Response<Either<Body, Full<Bytes>>>, Infallible> {
    if !is_grpc(&request) {
        let advice = "HTTP/2 serves only gRPC here; use HTTP/1.1 for the other APIs\n";
        let mut response = Response::new(Either::Right(advice.into()));
        *response.status_mut() = StatusCode::UNSUPPORTED_MEDIA_TYPE;
        return Ok(response);
    }
    Ok(match call.0.call(request).await {
        Ok(chunks) => {
            let body = Body { chunks: Some(chunks), _call: call };
            let mut response = Response::new(Either::Left(body));
            response.headers_mut().insert(CONTENT_TYPE, GRPC_CONTENT_TYPE);
            response
        }
        Err(error) => status(&error).into_http().map(Either::Right),
    })
}

fn is_grpc(request: &Request<Incoming>) -> bool {
    let content_type = request.headers().get(CONTENT_TYPE).map(HeaderValue::as_bytes);
    request.method() == Method::POST
        && matches!(content_type, Some(b"application/grpc" | b"application/grpc+proto"))
}

fn status(error: &Error) -> Status {
    Status::new((error.code() as i32).into(), error.to_string())
}

/// The encoded responses of a call, then its status in the trailers.
struct Body {
    chunks: Option<Messages<Bytes>>,
    _call: InFlight,
}

impl http_body::Body for Body {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let Some(chunks) = &mut self.chunks else { return Poll::Ready(None) };
        let status = match ready!(chunks.poll_next_unpin(context)) {
            Some(Ok(chunk)) => return Poll::Ready(Some(Ok(Frame::data(chunk)))),
            Some(Err(error)) => status(&error),
            None => Status::ok(""),
        };
        self.chunks = None;
        let mut trailers = HeaderMap::new();
        Poll::Ready(Some(status.add_header(&mut trailers).map(|()| Frame::trailers(trailers))))
    }
}
