//! One HTTP/2 connection, plain or TLS, as the service that tonic calls.

use std::error::Error;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::future::BoxFuture;
use hyper::body::Incoming;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper::{Request, Response, Uri};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::{Service, StdError};

use super::counted::Counted;
use crate::security::AUTHORITIES_VARIABLE;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// How often the client pings, to detect a dead node. etcd allows one ping every five seconds.
const PING_INTERVAL: Duration = Duration::from_secs(10);
/// The largest possible window, so that only each stream's window limits unread responses. Also, h2
/// closes the connection if unread frames (about 256 bytes each) exceed half this window.
const CONNECTION_WINDOW_BYTES: u32 = i32::MAX as u32;
const STREAM_WINDOW_BYTES: u32 = 2 << 20;

#[derive(Clone, Debug)]
pub(super) struct Transport {
    sender: SendRequest<Body>,
    pub received_bytes: Arc<AtomicU64>,
}

impl Transport {
    /// Opens a connection. The future is boxed so that calling crates do not compile HTTP/2 again.
    #[inline(never)]
    pub(super) fn connect(
        origin: &Uri,
        tls: Option<Arc<ClientConfig>>,
    ) -> BoxFuture<'_, Result<Transport, StdError>> {
        Box::pin(async { tokio::time::timeout(CONNECT_TIMEOUT, Self::dial(origin, tls)).await? })
    }

    async fn dial(origin: &Uri, tls: Option<Arc<ClientConfig>>) -> Result<Transport, StdError> {
        let (Some(scheme @ ("http" | "https")), Some(host), Some(port)) =
            (origin.scheme_str(), origin.host(), origin.port_u16())
        else {
            return Err("expected http://HOST:PORT or https://HOST:PORT".into());
        };
        let host = host.trim_matches(['[', ']']);
        // The DNS lookup times out before the whole attempt does, so that the error names the host.
        let socket = net::dns::connect(host, port, CONNECT_TIMEOUT.mul_f32(0.9)).await?;
        if scheme == "http" {
            return Self::handshake(socket).await;
        }
        let missing = || format!("https needs a trusted CA certificate ({AUTHORITIES_VARIABLE})");
        let mut tls = Arc::unwrap_or_clone(tls.ok_or_else(missing)?);
        tls.alpn_protocols = vec![b"h2".to_vec()];
        let name = ServerName::try_from(host.to_owned())?;
        Self::handshake(TlsConnector::from(Arc::new(tls)).connect(name, socket).await?).await
    }

    async fn handshake(
        socket: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    ) -> Result<Transport, StdError> {
        let received_bytes = Arc::<AtomicU64>::default();
        let socket = Counted { socket: Box::new(socket), received_bytes: received_bytes.clone() };
        let mut builder = Builder::new(TokioExecutor::new());
        builder.timer(TokioTimer::new()).keep_alive_interval(PING_INTERVAL);
        builder.initial_connection_window_size(CONNECTION_WINDOW_BYTES);
        builder.initial_stream_window_size(STREAM_WINDOW_BYTES);
        let (sender, connection) = builder.handshake(TokioIo::new(socket)).await?;
        // The task's result is not needed: if it fails, each request in flight gets the error.
        tokio::spawn(connection);
        Ok(Transport { sender, received_bytes })
    }
}

impl Service<Request<Body>> for Transport {
    type Response = Response<Incoming>;
    type Error = Status;
    type Future = BoxFuture<'static, Result<Self::Response, Status>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Status>> {
        self.sender.poll_ready(context).map_err(broken)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let response = self.sender.send_request(request);
        Box::pin(async { response.await.map_err(broken) })
    }
}

fn broken(error: hyper::Error) -> Status {
    let cause = error.source().unwrap_or(&error);
    Status::unavailable(format!("the gRPC connection broke: {cause}"))
}
