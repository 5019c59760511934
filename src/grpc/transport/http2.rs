//! Serves gRPC on one HTTP/2 connection: accepts its streams, runs each call as a task, and closes
//! the connection with GOAWAY. Start reading at `serve`.
//!
//! `Connection` is the connection's slot under the listener's connection limit. The listener may
//! evict (*dismiss*) an idle connection to make room for a new one.

use std::cell::Cell;
use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use bytes::Bytes;
use etcd_proto::{Code, Error};
use futures::future::LocalBoxFuture;
use h2::RecvStream;
use h2::server::{Builder, SendResponse};
use http::header::CONTENT_TYPE;
use http::request::Parts;
use http::{HeaderValue, Method, Request};
use net::tls::Caller;
use service::clients;
use tokio::time::{sleep, timeout};

use super::concurrency::{CallLimits, MAX_LONG_CALLS};
use super::deadline::Deadline;
use super::requests::{Inbox, STREAM_WINDOW_BYTES, open};
use super::responses::{advise_http1, send_error, send_reply};
use super::slow_readers::SlowReaderTracker;
use super::socket::Socket;
use crate::frontend::connection::connections::Connection;
use crate::frontend::{SEND_TIMEOUT, Stream};
use crate::grpc::call::Requests;
use crate::grpc::codec::Format;
use crate::grpc::endpoint::{Endpoint, Metadata};
use crate::grpc::error::api_error;
use crate::grpc::identity::IdentityCache;
use crate::grpc::method::Shape;
use crate::grpc::server::Server;

/// HTTP/2's limit on concurrent streams. It exceeds [`MAX_LONG_CALLS`] so that excess calls get an
/// error, because clients silently queue calls beyond this limit.
const MAX_STREAMS: u32 = MAX_LONG_CALLS + 1000;
/// The most calls in flight on a connection. It is twice the stream limit, because a canceled call
/// briefly outlives its stream, and a client may replace all its calls at once.
const MAX_CALLS: u32 = 2 * MAX_STREAMS;
/// The connection's flow-control window. It is practically unlimited, so that streams with unread
/// requests cannot block others, such as lease renewals. Memory budgets limit the unread bytes.
const CONNECTION_WINDOW_BYTES: u32 = 1 << 30;
const MAX_HEADER_BYTES: u32 = 16 << 10;
/// The header limit for requests that are relayed to the HTTP APIs. It matches HTTP/1, where a path
/// or a query may carry a value.
const MAX_RELAYED_HEADER_BYTES: u32 = 128 << 10;
const SEND_BUFFER_BYTES: usize = 128 << 10;
/// How long calls in flight may take after GOAWAY.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long an evicted connection waits for a call that its client sent before it saw GOAWAY.
const DISMISS_TIME: Duration = Duration::from_millis(700);
/// How long a connection over the connection limit stays open, so that it can report the error.
const REJECT_TIME: Duration = Duration::from_secs(1);

/// Serves a request that is not gRPC.
pub type FallbackHandler = Box<
    dyn Fn(
        Request<RecvStream>,
        SendResponse<Bytes>,
        &Connection,
    ) -> LocalBoxFuture<'_, io::Result<()>>,
>;

/// Serves a connection until it closes. Dropping the future cancels its calls.
pub async fn serve(
    server: Rc<Server>,
    stream: Stream,
    connection: Connection,
    certificate: Option<Caller>,
    others: Option<FallbackHandler>,
) {
    let client = Rc::new(Client {
        server,
        connection,
        certificate,
        others,
        identities: IdentityCache::default(),
        unsent: SlowReaderTracker::default(),
        turns: CallLimits::default(),
        calls: Cell::new(0),
    });
    let (socket, should_close) = (Socket::new(stream), Cell::new(false));
    let mut serving = pin!(accept_calls(&client, socket.clone(), &should_close));
    let closing = client.server.closing.borrow().clone();
    // Serve until the node closes, or the connection is evicted, stalls or is over the limit.
    tokio::select! {
        biased;
        result = socket.drive(&mut serving) => {
            return result.unwrap_or_else(|error| log::debug!("a gRPC connection failed: {error}"));
        }
        () = closing.cancelled() => {}
        () = client.connection.dismissed() => {}
        () = client.stalled() => {}
        () = sleep(REJECT_TIME), if client.connection.check().is_err() => {}
    }
    should_close.set(true);
    // After GOAWAY, calls get `CLOSE_TIMEOUT` to finish. An evicted or rejected connection without
    // calls closes sooner, even if its client ignores GOAWAY, and keeps no new socket waiting.
    let displaced = async {
        if client.connection.check().is_ok() {
            client.connection.dismissed().await;
        }
        let _ = timeout(DISMISS_TIME, client.connection.socket_needed()).await;
        client.calls.get() == 0
    };
    tokio::select! {
        biased;
        _ = timeout(CLOSE_TIMEOUT, socket.drive(serving)) => {}
        true = displaced => {}
    }
}

/// Runs each call as a task of the event loop. Sends GOAWAY once `should_close` is set.
async fn accept_calls(
    client: &Rc<Client>,
    socket: Socket,
    should_close: &Cell<bool>,
) -> Result<(), h2::Error> {
    let max_streams = client.server.max_streams.filter(|it| *it < MAX_LONG_CALLS);
    let max_header_bytes =
        client.others.as_ref().map_or(MAX_HEADER_BYTES, |_| MAX_RELAYED_HEADER_BYTES);
    let mut connection = Builder::new()
        .max_concurrent_streams(max_streams.unwrap_or(MAX_STREAMS))
        // A client whose deadlines expire together cancels many calls at once.
        .max_pending_accept_reset_streams(MAX_STREAMS as usize)
        .initial_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        // Disable h2's limit on buffered frames, which closes the connection on a burst of small
        // frames, and keeps counting the frames of rejected streams. Few frames are buffered
        // anyway, because every `Inbox` takes its stream's frames before the socket is read again.
        .data_frame_budget(usize::MAX)
        .max_header_list_size(max_header_bytes)
        .max_send_buffer_size(SEND_BUFFER_BYTES)
        .handshake(socket.clone())
        .await?;
    let keepalive = client.server.keepalive.zip(connection.ping_pong());
    let mut gone = keepalive.map(|(keepalive, pings)| Box::pin(keepalive.run(pings, socket)));
    poll_fn(|context| {
        if gone.as_mut().is_some_and(|gone| gone.as_mut().poll(context).is_ready()) {
            log::debug!("closing a gRPC connection whose client does not respond to pings");
            return Poll::Ready(Ok(()));
        }
        if should_close.take() {
            connection.graceful_shutdown();
        }
        while let Some((request, response)) = ready!(connection.poll_accept(context)).transpose()? {
            if let Err(error) = begin(client, request, response, context) {
                log::debug!("a rejected gRPC call ended early: {error}");
            }
        }
        Poll::Ready(Ok(()))
    })
    .await
}

/// The state that all calls on one connection share.
struct Client {
    server: Rc<Server>,
    connection: Connection,
    certificate: Option<Caller>,
    /// Serves requests that are not gRPC. Without it, they get an error.
    others: Option<FallbackHandler>,
    identities: IdentityCache,
    unsent: SlowReaderTracker,
    /// Limits the calls that run at a time. The rest wait for their turn.
    turns: CallLimits,
    calls: Cell<u32>,
}

/// The method that a call's headers name, and the options that they set.
struct Route {
    endpoint: Rc<Endpoint>,
    credentials: Option<HeaderValue>,
    requires_leader: bool,
    deadline: Deadline,
    is_gzip: bool,
}

impl Client {
    fn route(&self, head: &Parts) -> Result<Route, Error> {
        self.connection.check().map_err(api_error)?;
        if self.calls.get() >= MAX_CALLS {
            return Err(Error::TooManyRequests);
        }
        let endpoint = self.server.find(head.uri.path())?.clone();
        // Find the first value of each header in one pass, which is cheaper than five lookups.
        let [mut encoding, mut token, mut authorization, mut has_leader, mut timeout] = [None; 5];
        for (name, value) in &head.headers {
            let first = match name.as_str() {
                "grpc-encoding" => &mut encoding,
                "token" => &mut token,
                "authorization" => &mut authorization,
                "hasleader" => &mut has_leader,
                "grpc-timeout" => &mut timeout,
                _ => continue,
            };
            first.get_or_insert(value);
        }
        let is_gzip = match encoding.map(HeaderValue::as_bytes) {
            None | Some(b"identity") => false,
            Some(b"gzip") => true,
            Some(_) => return Err(Error::new(Code::Unimplemented, "grpc-encoding must be gzip")),
        };
        // A connection with a long call counts against the separate limit on watching connections.
        if endpoint.method.shape != Shape::Unary {
            self.connection.join_watchers().map_err(api_error)?;
        }
        Ok(Route {
            endpoint,
            credentials: token.or(authorization).cloned(),
            requires_leader: has_leader.map(HeaderValue::as_bytes) == Some(b"true"),
            deadline: Deadline::from_header(timeout.map(HeaderValue::as_bytes))?,
            is_gzip,
        })
    }

    /// Resolves when the client has stopped reading a large response or a stream.
    async fn stalled(&self) {
        while !self.unsent.check_stalled() {
            sleep(SEND_TIMEOUT).await;
        }
    }
}

/// Counts a call as running until it is dropped. A connection with calls is not evicted as idle.
struct InFlight(Rc<Client>);

impl InFlight {
    fn begin(client: &Rc<Client>) -> InFlight {
        if client.calls.replace(client.calls.get() + 1) == 0 {
            client.connection.set_busy(true);
        }
        InFlight(client.clone())
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        if self.0.calls.replace(self.0.calls.get() - 1) == 1 {
            self.0.connection.set_busy(false);
        }
    }
}

/// Rejects a call, or starts its task. The task does not keep the headers, so it stays small.
fn begin(
    client: &Rc<Client>,
    request: Request<RecvStream>,
    response: SendResponse<Bytes>,
    context: &mut Context<'_>,
) -> Result<(), h2::Error> {
    let (head, body) = request.into_parts();
    if !is_grpc(&head) {
        if client.others.is_none() {
            return advise_http1(&head, response);
        }
        let (call, request) = (InFlight::begin(client), Request::from_parts(head, body));
        tokio::task::spawn_local(clients::fork(async move {
            let Client { others: Some(others), connection, .. } = &*call.0 else { return };
            let result = others(request, response, connection).await;
            result.unwrap_or_else(|error| log::debug!("a request ended early: {error}"));
            drop(call);
        }));
        return Ok(());
    }
    let route = match client.route(&head) {
        Ok(route) => route,
        Err(error) => return send_error(response, &error),
    };
    let (method, max_bytes) = (&route.endpoint.method, client.server.max_message_bytes);
    let (requests, inbox) =
        open(&client.server.context, body, method, max_bytes, route.is_gzip, context);
    let call = InFlight::begin(client);
    tokio::task::spawn_local(clients::fork(Box::pin(async move {
        let result = {
            let responding = pin!(respond(&call, &route, requests, inbox.as_ref(), response));
            match &inbox {
                Some(inbox) => inbox.receive_during(responding).await,
                None => responding.await,
            }
        };
        result.unwrap_or_else(|error| log::debug!("a gRPC call ended early: {error}"));
        drop(call);
        if let Some(inbox) = inbox.filter(|_| route.endpoint.method.shape == Shape::Unary) {
            Box::pin(inbox.linger()).await;
        }
    })));
    Ok(())
}

/// Serves one call, until it ends or the client cancels it.
async fn respond(
    InFlight(client): &InFlight,
    route: &Route,
    requests: Requests,
    inbox: Option<&Inbox>,
    mut response: SendResponse<Bytes>,
) -> Result<(), h2::Error> {
    let metadata = Metadata {
        format: Format::Protobuf,
        credentials: route.credentials.as_ref().map(HeaderValue::as_bytes),
        certificate: client.certificate.as_ref(),
        identities: &client.identities,
        requires_leader: route.requires_leader,
        deadline: route.deadline,
    };
    let (node, shape) = (&client.server.context, route.endpoint.method.shape);
    let turn = tokio::select! {
        biased;
        turn = client.turns.take(node, shape, route.deadline) => turn,
        reset = poll_fn(|context| response.poll_reset(context)) => return Err(reset?.into()),
    };
    let _turn = match turn {
        Ok(turn) => turn,
        Err(error) => return send_error(response, &error),
    };
    // Skip a call that is already canceled, as when it was queued while the process was paused.
    if let Poll::Ready(reset) = response.poll_reset(&mut Context::from_waker(Waker::noop())) {
        return Err(reset?.into());
    }
    let result = {
        let calling = pin!(route.endpoint.call(&metadata, requests));
        tokio::select! {
            biased;
            result = calling => result,
            reset = poll_fn(|context| response.poll_reset(context)) => return Err(reset?.into()),
        }
    };
    if let Some(inbox) = inbox.filter(|_| shape == Shape::Unary) {
        inbox.release_message();
    }
    match result {
        Ok(reply) => send_reply(node, response, reply, &client.unsent).await,
        Err(error) => send_error(response, &error),
    }
}

fn is_grpc(head: &Parts) -> bool {
    let content_type = head.headers.get(CONTENT_TYPE).map(HeaderValue::as_bytes);
    head.method == Method::POST
        && matches!(content_type, Some(b"application/grpc" | b"application/grpc+proto"))
}
