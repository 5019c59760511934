//! `Client`: a gRPC client for etcd's v3 API. It makes unary calls and opens streams, with
//! credentials and a timeout.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use etcd_proto as pb;
use futures::SinkExt;
use futures::channel::mpsc;
use futures::future::BoxFuture;
use hyper::Uri;
use hyper::http::uri::PathAndQuery;
use prost::Message;
use tonic::client::Grpc;
use tonic::metadata::{AsciiMetadataValue, MetadataMap};
use tonic::{Extensions, Request, Response, Status, Streaming};
use tonic_prost::ProstCodec;

use super::codec::{RawCodec, WriteRequest};
use super::methods::{Bidirectional, Unary};
use super::transport::Transport;
use crate::security::{Credentials, Security};

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
/// The largest response that is accepted, as in etcd's own client.
const MAX_RESPONSE_BYTES: usize = i32::MAX as usize;
/// How many requests a [`Duplex`] buffers before `send` waits.
const QUEUED_REQUESTS: usize = 16;

/// A connection to one node. Clones share it and may call concurrently.
#[derive(Clone, Debug)]
pub struct Client {
    grpc: Grpc<Transport>,
    metadata: MetadataMap,
    pub(super) timeout: Duration,
    received_bytes: Arc<AtomicU64>,
    /// Whether the node has rejected RangeStream, which etcd has only since 3.7.
    pub(super) lacks_range_stream: Arc<AtomicBool>,
}

impl Client {
    /// Connects to `http://HOST:PORT` or `https://HOST:PORT` with the credentials that were
    /// given to [`secure`](crate::secure).
    pub async fn connect(url: &str) -> Result<Client, Status> {
        Self::dial(url, Credentials::default()).await
    }

    /// Connects with the given credentials. The token is sent only over TLS or loopback.
    pub async fn connect_with(url: &str, credentials: &Security) -> Result<Client, Status> {
        Self::dial(url, Credentials::own(credentials)).await
    }

    async fn dial(url: &str, credentials: Credentials) -> Result<Client, Status> {
        let origin: Uri =
            url.parse().map_err(|error| Status::invalid_argument(format!("{url}: {error}")))?;
        let mut metadata = MetadataMap::new();
        if let Some(authorization) = credentials.authorization(url) {
            metadata.insert("authorization", secret(&authorization)?);
        }
        let transport = Transport::connect(&origin, credentials.tls())
            .await
            .map_err(|error| Status::unavailable(format!("cannot connect: {error}")))?;
        let received_bytes = transport.received_bytes.clone();
        let grpc =
            Grpc::with_origin(transport, origin).max_decoding_message_size(MAX_RESPONSE_BYTES);
        let lacks_range_stream = Arc::default();
        Ok(Client { grpc, metadata, timeout: DEFAULT_TIMEOUT, received_bytes, lacks_range_stream })
    }

    /// How much has arrived on the connection, including parts of unfinished messages.
    #[doc(hidden)]
    pub fn received_bytes(&self) -> u64 {
        self.received_bytes.load(Ordering::Relaxed)
    }

    /// Logs in, and sends the resulting token with later calls.
    pub async fn authenticate(mut self, name: &str, password: &str) -> Result<Client, Status> {
        self.metadata.remove("authorization");
        self.metadata.remove("token");
        let login = pb::AuthenticateRequest { name: name.into(), password: password.into() };
        let token = secret(&self.call(login).await?.token)?;
        self.metadata.insert("token", token);
        Ok(self)
    }

    /// Returns the user name and password, if the client's token has the form `NAME:PASSWORD`.
    /// gryadka accepts such a token as it is, whereas etcd needs a [login](Client::authenticate).
    #[doc(hidden)]
    pub fn login(&self) -> Option<(String, String)> {
        let header = str::from_utf8(self.metadata.get("authorization")?.as_bytes()).ok()?;
        let basic = crate::security::basic_login(header);
        let (name, password) =
            basic.as_deref().or(header.strip_prefix("Bearer "))?.split_once(':')?;
        Some((name.replace("%3A", ":"), password.into()))
    }

    /// Whether authentication is enabled. etcd 3.4 shows that only in how it rejects a login.
    #[doc(hidden)]
    pub async fn rejects_empty_login(&self) -> Result<bool, Status> {
        match self.call(pb::AuthenticateRequest::default()).await {
            Err(status) if etcd_error(&status) == pb::Error::AuthNotEnabled => Ok(false),
            Err(status) if etcd_error(&status) != pb::Error::AuthFailed => Err(status),
            Ok(_) | Err(_) => Ok(true),
        }
    }

    /// Limits each unary call and the opening of each stream (default: 30 s).
    pub fn with_timeout(self, timeout: Duration) -> Client {
        Client { timeout, ..self }
    }

    /// Makes a response of more than `bytes` fail with `OutOfRange`, before it is received.
    pub(super) fn with_max_response(self, bytes: usize) -> Client {
        Client { grpc: self.grpc.max_decoding_message_size(bytes), ..self }
    }

    /// Sends a header with every call, such as `hasleader: true`. Panics if it is invalid.
    pub fn with_metadata(mut self, name: &'static str, value: &'static str) -> Client {
        self.metadata.insert(name, AsciiMetadataValue::from_static(value));
        self
    }

    /// Calls the method that takes this request. After a timeout or a broken connection, a
    /// write may or may not take effect.
    pub async fn call<Q: Unary>(&self, request: Q) -> Result<Q::Response, Status> {
        self.call_at(Q::PATH, request).await
    }

    /// Calls the unary method at `/package.Service/Method`.
    pub async fn call_at<Q: Message + 'static, R: Message + Default + 'static>(
        &self,
        path: &'static str,
        request: Q,
    ) -> Result<R, Status> {
        let write: WriteRequest = Box::new(move |buffer| {
            buffer.reserve(request.encoded_len());
            request.encode_raw(buffer);
        });
        let response = self.call_raw(path, write).await?;
        R::decode(response).map_err(|error| Status::internal(error.to_string()))
    }

    /// The non-generic part of a unary call. The future is boxed so that calling crates do not
    /// compile it again.
    #[inline(never)]
    fn call_raw(
        &self,
        path: &'static str,
        request: WriteRequest,
    ) -> BoxFuture<'_, Result<Bytes, Status>> {
        Box::pin(async move {
            let (mut grpc, path) = (self.ready().await?, PathAndQuery::from_static(path));
            self.in_time(grpc.unary(self.request(request), path, RawCodec)).await
        })
    }

    /// Calls the server-streaming method at `/package.Service/Method`.
    pub async fn stream_at<Q: Message + 'static, R: Message + Default + 'static>(
        &self,
        path: &'static str,
        request: Q,
    ) -> Result<Streaming<R>, Status> {
        let (mut grpc, path) = (self.ready().await?, PathAndQuery::from_static(path));
        let request = self.request(request);
        self.in_time(grpc.server_streaming(request, path, ProstCodec::default())).await
    }

    /// Opens a bidirectional stream and sends `first`. Opening waits for the response headers,
    /// which etcd sends only with its first response.
    pub async fn open<Q: Bidirectional>(&self, first: Q) -> Result<Duplex<Q>, Status> {
        let (mut grpc, path) = (self.ready().await?, PathAndQuery::from_static(Q::PATH));
        let (mut requests, queue) = mpsc::channel(QUEUED_REQUESTS);
        requests.try_send(first).expect("a new queue has room");
        let opening = grpc.streaming(self.request(queue), path, ProstCodec::default());
        Ok(Duplex { requests, responses: self.in_time(opening).await? })
    }

    /// Opens a watch stream with one watcher. The first response confirms its creation.
    pub async fn watch(
        &self,
        create: pb::WatchCreateRequest,
    ) -> Result<Duplex<pb::WatchRequest>, Status> {
        let create = pb::watch_request::RequestUnion::CreateRequest(create);
        self.open(pb::WatchRequest { request_union: Some(create) }).await
    }

    /// Sets a key, without a lease.
    pub async fn put(
        &self,
        key: impl Into<Bytes>,
        value: impl Into<Bytes>,
    ) -> Result<pb::PutResponse, Status> {
        let (key, value) = (key.into(), value.into());
        self.call(pb::PutRequest { key, value, ..Default::default() }).await
    }

    /// Reads a key linearizably.
    pub async fn get(&self, key: impl Into<Bytes>) -> Result<Option<pb::KeyValue>, Status> {
        let range = pb::RangeRequest { key: key.into(), ..Default::default() };
        Ok(self.call(range).await?.kvs.pop())
    }

    async fn ready(&self) -> Result<Grpc<Transport>, Status> {
        let mut grpc = self.grpc.clone();
        grpc.ready().await?;
        Ok(grpc)
    }

    fn request<T>(&self, message: T) -> Request<T> {
        Request::from_parts(self.metadata.clone(), Extensions::new(), message)
    }

    pub(super) async fn in_time<T>(
        &self,
        call: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<T, Status> {
        let Ok(response) = tokio::time::timeout(self.timeout, call).await else {
            let timeout = humantime::format_duration(self.timeout);
            return Err(Status::deadline_exceeded(format!("no response within {timeout}")));
        };
        response.map(Response::into_inner)
    }
}

/// Converts a gRPC status into the etcd error with the same code and message.
pub fn etcd_error(status: &Status) -> pb::Error {
    pb::Error::new(i32::from(status.code()).into(), status.message())
}

/// A header value that `Debug` does not show.
fn secret(text: &str) -> Result<AsciiMetadataValue, Status> {
    let invalid = |_| Status::invalid_argument("the token contains control characters");
    let mut value: AsciiMetadataValue = text.parse().map_err(invalid)?;
    value.set_sensitive(true);
    Ok(value)
}

/// A bidirectional stream. Dropping it cancels the call.
#[derive(Debug)]
pub struct Duplex<Q: Bidirectional> {
    requests: mpsc::Sender<Q>,
    responses: Streaming<Q::Response>,
}

impl<Q: Bidirectional> Duplex<Q> {
    /// Queues a request.
    pub async fn send(&mut self, request: Q) -> Result<(), Status> {
        self.requests.send(request).await.map_err(|_| ended())
    }

    /// Waits for the next response, without a timeout. Cancel-safe.
    pub async fn next(&mut self) -> Result<Q::Response, Status> {
        self.responses.message().await?.ok_or_else(ended)
    }
}

fn ended() -> Status {
    Status::unavailable("the server ended the stream")
}
