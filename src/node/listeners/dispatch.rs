//! Begins TLS on an accepted socket, and hands it to the server for its protocol.
//!
//! A socket passes `ListenerSettings::serve`, `dispatch`, `serve_protocol` and, if the listener has
//! gRPC, `choose_version`. `Stream::Left` is plain TCP, and `Stream::Right` is TLS. A listener's
//! *cap* limits its connections. A connection is *displaced* or *dismissed* when it must close, for
//! example to make room for a newer one. A client's `Session` counts its usage, and lets an
//! operator disconnect it.

use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::StreamExt;
use futures::future::LocalBoxFuture;
use futures::stream::FuturesUnordered;
use net::chaos::Chaos;
use net::tls;
use net::tls::{Caller, Callers, Issuance, Tls};
use service::clients::{Certificate, Session};
use service::{RepeatedWarning, clients};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::{oneshot, watch};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::{Error as TlsError, ServerConfig};

use super::caps::Cap;
use super::hosts;
use super::relay::{Http1, Relay};
use super::socket_options::{keep_alive, limit_receive_buffer, prepare};
use crate::frontend::connection::chunked_reads::tcp;
use crate::frontend::connection::connections::Connection;
use crate::grpc;
use crate::grpc::transport::http2::FallbackHandler;
use crate::http::{ChunkedReader, Stream};

/// How long a client may take to send the request headers.
pub const HEAD_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a client may take for a TLS handshake, and then to begin its first request. It is long
/// because thousands connect concurrently after an outage. gRPC's clients give up after this long.
const TLS_TIMEOUT: Duration = Duration::from_secs(20);
/// The first bytes of every HTTP/2 connection (RFC 9113 §3.4).
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const PREFACE_PAUSE: Duration = Duration::from_millis(50);
/// How long a gRPC connection waits for the member to join. Clients give up after 20 s.
const JOIN_TIMEOUT: Duration = Duration::from_secs(25);
/// How long a [`Handler`] may take to finish its commands once the client's session is ended.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);
const PEER_LISTENER: &str = "peer";

/// A listener's TLS settings, limits and rules, for use on any thread. Clones share the limits.
#[derive(Clone)]
pub struct ListenerSettings {
    pub name: &'static str,
    /// The node's certificates, and which callers are asked for a client certificate.
    pub tls: Option<(Tls, Callers)>,
    pub cap: Cap,
    /// Fault injection, which may close the listener's connections.
    pub chaos: Chaos,
    pub rules: Rules,
    /// True once the member has caught up with a leader, or while it hears from no leader. New gRPC
    /// connections wait until it is true, so clients use other members or hold their calls back.
    pub has_joined: Option<watch::Receiver<bool>>,
    rejections: Arc<Mutex<RepeatedWarning>>,
}

/// Rules that only etcd's flags enable.
#[derive(Clone, Copy, Default)]
pub struct Rules {
    /// A caller must connect from a host that its certificate names.
    pub checks_hosts: bool,
    /// HTTP/1 is not served.
    pub is_grpc_only: bool,
    /// A TLS listener also serves plaintext clients.
    pub is_also_plain: bool,
}

/// The server behind a listener, on one thread.
pub enum Server {
    Http {
        http1: Http1,
        grpc: Option<Rc<grpc::Server>>,
    },
    /// A protocol other than HTTP, such as Redis's, whose handler gets the raw stream.
    Streams(Handler),
}

/// Serves a connection until it ends. The future is dropped to close it.
pub type Handler = Box<dyn Fn(Client) -> LocalBoxFuture<'static, ()>>;

/// An established connection.
pub struct Client {
    pub stream: Stream,
    /// The connection's slot under the cap. The handler must check it, report when it is busy, and
    /// close the stream when it is evicted.
    pub connection: Connection,
    /// The identity in the client's certificate.
    pub caller: Option<Caller>,
}

impl ListenerSettings {
    /// Creates settings with no injected faults and the default `Rules`.
    pub fn new(name: &'static str, tls: Option<(Tls, Callers)>, cap: Cap) -> ListenerSettings {
        let (chaos, rules, has_joined, rejections) = Default::default();
        ListenerSettings { name, tls, cap, chaos, rules, has_joined, rejections }
    }

    /// Serves a socket until it closes. Its TLS handshake ends early if `displaced` resolves.
    pub async fn serve(
        &self,
        server: &Server,
        socket: TcpStream,
        peer: SocketAddr,
        displaced: Option<oneshot::Receiver<()>>,
    ) {
        prepare(&socket);
        let Some(((tls, callers), mut displaced)) = self.tls.as_ref().zip(displaced) else {
            assert!(self.tls.is_none(), "every handshake is counted");
            return self.dispatch(server, Stream::Left(socket), peer).await;
        };
        if self.rules.is_also_plain {
            let mut first = [0];
            tokio::select! {
                biased;
                _ = &mut displaced => return,
                _ = socket.peek(&mut first) => {}
                () = sleep(HEAD_TIMEOUT) => return,
            }
            if is_plain(first) {
                drop(displaced);
                return self.dispatch(server, Stream::Left(socket), peer).await;
            }
        }
        let config = match server {
            Server::Http { grpc: Some(_), .. } => tls.server_with_http2(),
            Server::Http { .. } | Server::Streams(_) => tls.server(*callers),
        };
        let mut config = config.expect("a node has its own certificate");
        if matches!(server, Server::Http { grpc: Some(grpc), .. } if self.prefers_http1(grpc)) {
            Arc::make_mut(&mut config).alpn_protocols.reverse();
        }
        let stream = tokio::select! {
            biased;
            _ = displaced => None,
            stream = self.authenticate(socket, peer, config) => stream,
        };
        let Some(stream) = stream else { return };
        tokio::select! {
            biased;
            why = tls.distrusted(certificates(&stream)) => {
                log::warn!("{}: closing the connection from {peer}: {why}", self.name);
            }
            () = self.dispatch(server, stream, peer) => {}
        }
    }

    /// Whether to prefer HTTP/1 for a new connection. CASPaxos does, because it has no gRPC and
    /// tracks watch positions by connection. So does a member that is joining or closing: it
    /// serves no HTTP/2, but must respond to probes.
    fn prefers_http1(&self, grpc: &grpc::Server) -> bool {
        let is_away = grpc.is_closing() || self.has_joined.as_ref().is_some_and(|it| !*it.borrow());
        !grpc.has_methods() || is_away && !self.rules.is_grpc_only
    }

    /// Completes the TLS handshake, or logs why the caller is rejected.
    async fn authenticate(
        &self,
        socket: TcpStream,
        peer: SocketAddr,
        config: Arc<ServerConfig>,
    ) -> Option<Stream> {
        let report = |error: &io::Error| match tls::rejection(error) {
            Some(why) => self.log_rejection(peer, &why),
            None => log::debug!("{}: {peer} does not speak TLS: {error}", self.name),
        };
        let stream = tls_handshake(socket, config).await.inspect_err(report).ok()?;
        if self.rules.checks_hosts
            && let Some(hosts) = certificates(&stream).first().map(tls::hosts)
            && timeout(HEAD_TIMEOUT, hosts::is_among(peer.ip(), &hosts)).await != Ok(true)
        {
            let why = format!(
                "its certificate is for {hosts:?}; add this address to it, or set \
                 --peer-skip-client-san-verification"
            );
            self.log_rejection(peer, &why);
            return None;
        }
        Some(stream)
    }

    /// Logs a rejected TLS caller. The line omits the port, so retries are throttled as duplicates.
    fn log_rejection(&self, peer: SocketAddr, why: &str) {
        let (name, address) = (self.name, peer.ip().to_canonical());
        let line = format_args!("rejected connection on {name} endpoint from {address}: {why}");
        self.rejections.lock().expect("a panic exits the process").say(&line);
    }

    /// Serves an established connection until it closes or the client's session is ended.
    async fn dispatch(&self, server: &Server, stream: Stream, peer: SocketAddr) {
        let context = &self.cap.context;
        let session = (self.name != PEER_LISTENER).then(|| Session::open(&context.clients, peer));
        if let Some(session) = &session
            && let Some(issuance) = Issuance::of(certificates(&stream))
        {
            let Issuance { expires, renewal_deadline, subject, issuer, issuer_key } = issuance;
            session.certificate.get_or_init(|| Certificate {
                expires,
                renewal_deadline,
                subject,
                issuer,
                issuer_key,
            });
        }
        if let Some(bytes) = session.as_ref().and_then(|_| context.receive_buffer_bytes()) {
            limit_receive_buffer(tcp(&stream), bytes);
        }
        let ended = async {
            let Some(session) = &session else { return pending().await };
            session.ended().await;
            if let Server::Streams(_) = server {
                sleep(CLOSE_TIMEOUT).await;
            }
        };
        // Wrap `ended` so that it is polled only when it is woken, because each poll takes a lock.
        let mut ended = FuturesUnordered::from_iter([ended]);
        tokio::select! {
            biased;
            () = clients::scope(session.clone(), self.serve_protocol(server, stream, peer)) => {}
            _ = ended.next() => {}
        }
    }

    async fn serve_protocol(&self, server: &Server, stream: Stream, peer: SocketAddr) {
        match server {
            Server::Http { http1, grpc: None } => http1(ChunkedReader::new(stream), peer).await,
            Server::Http { http1, grpc: Some(grpc) } => {
                self.choose_version(http1, grpc, stream, peer).await;
            }
            Server::Streams(handler) => {
                keep_alive(tcp(&stream));
                let _chaos = self.chaos.note_client(tcp(&stream));
                let (connection, caller) = (self.cap.connections.track(), self.caller(&stream));
                handler(Client { stream, connection, caller }).await;
            }
        }
    }

    fn caller(&self, stream: &Stream) -> Option<Caller> {
        self.tls.as_ref().and_then(|(tls, _)| tls.caller(certificates(stream)))
    }

    /// Returns the handler for non-gRPC requests on HTTP/2. Clients send those only over TLS.
    fn relay(&self, http1: &Http1, stream: &Stream, peer: SocketAddr) -> Option<FallbackHandler> {
        let Stream::Right(tls) = stream else { return None };
        let ((socket, session), peer) = (tls.get_ref(), peer.ip());
        let own = socket.local_addr().unwrap_or((peer, 0).into());
        let host = match session.server_name() {
            Some(name) => format!("{name}:{}", own.port()),
            None => SocketAddr::new(own.ip().to_canonical(), own.port()).to_string(),
        };
        let (http1, cap, certificates) = (http1.clone(), self.cap.clone(), certificates(stream));
        let relay = Relay { http1, cap, peer, host, certificates: certificates.to_vec() };
        let relay = (!self.rules.is_grpc_only).then(|| Rc::new(relay))?;
        Some(Box::new(move |request, response, connection| {
            let relay = relay.clone();
            Box::pin(async move { relay.serve(request, response, connection).await })
        }))
    }

    /// Serves HTTP/1 or gRPC, whichever the client speaks.
    async fn choose_version(
        &self,
        http1: &Http1,
        server: &Rc<grpc::Server>,
        mut stream: Stream,
        peer: SocketAddr,
    ) {
        const TOO_SLOW: &[u8] =
            b"HTTP/1.1 408 Request Timeout\r\nconnection: close\r\ncontent-length: 0\r\n\r\n";
        const GRPC_ONLY: &[u8] = b"HTTP/1.1 505 HTTP Version Not Supported\r\n\
            connection: close\r\ncontent-length: 0\r\n\r\n";
        // Register the connection now, so that the limit and injected faults apply before it sends.
        let (connection, chaos) =
            (self.cap.connections.track(), self.chaos.note_client(tcp(&stream)));
        let max_wait = if matches!(stream, Stream::Right(_)) { TLS_TIMEOUT } else { HEAD_TIMEOUT };
        let is_http2 = tokio::select! {
            biased;
            () = connection.dismissed() => return,
            is_http2 = timeout(max_wait, is_http2(&mut stream)) => is_http2,
        };
        match is_http2 {
            Ok(Ok(true)) => {
                if let Some(mut has_joined) = self.has_joined.clone() {
                    tokio::select! {
                        biased;
                        _ = has_joined.wait_for(|it| *it) => {}
                        () = connection.dismissed() => return,
                        () = sleep(JOIN_TIMEOUT) => return,
                    }
                }
                // Close the connection, so that the client uses another member. etcd's client
                // abandons a watch if it reconnects here and cannot log in.
                if server.is_closing() {
                    return;
                }
                keep_alive(tcp(&stream));
                let caller = self.caller(&stream);
                let (server, others) = (server.clone(), self.relay(http1, &stream, peer));
                Box::pin(grpc::transport::http2::serve(server, stream, connection, caller, others))
                    .await;
            }
            Ok(Ok(false)) if self.rules.is_grpc_only => {
                drop(stream.write_all(GRPC_ONLY).await.and(stream.shutdown().await));
            }
            Ok(Ok(false)) => {
                // Unregister the connection, because the HTTP/1 server registers it again.
                drop((connection, chaos));
                http1(ChunkedReader::new(stream), peer).await;
            }
            Ok(Err(error)) => log::debug!("{}: {peer} sent no request: {error}", self.name),
            Err(_) => drop(stream.write_all(TOO_SLOW).await.and(stream.shutdown().await)),
        }
    }
}

/// Whether the client speaks HTTP/2, judging by ALPN or else by peeking at its first bytes.
async fn is_http2(stream: &mut Stream) -> io::Result<bool> {
    match stream {
        Stream::Right(tls) if tls.get_ref().1.alpn_protocol() == Some(b"h2") => Ok(true),
        Stream::Right(tls) => Ok(tls.fill_buf().await?.starts_with(PREFACE)),
        Stream::Left(tcp) => loop {
            let mut first = [0; PREFACE.len()];
            let length = tcp.peek(&mut first).await?;
            if length == 0 || first == PREFACE || !PREFACE.starts_with(&first[..length]) {
                return Ok(first == PREFACE);
            }
            sleep(PREFACE_PAUSE).await;
        },
    }
}

/// Whether a connection is plaintext: HTTP begins with a method name, TLS with a control character.
fn is_plain([first]: [u8; 1]) -> bool {
    first.is_ascii_uppercase()
}

fn certificates(stream: &Stream) -> &[CertificateDer<'static>] {
    match stream {
        Stream::Left(_) => &[],
        Stream::Right(tls) => tls.get_ref().1.peer_certificates().unwrap_or_default(),
    }
}

/// Performs the TLS handshake. A client that sends plain HTTP gets a 400 that explains why.
async fn tls_handshake(mut stream: TcpStream, tls: Arc<ServerConfig>) -> io::Result<Stream> {
    const REFUSAL: &[u8] = b"HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\
        Gryadka-Needs-Tls: 1\r\nContent-Type: text/plain\r\nContent-Length: 43\r\n\r\n\
        This listener speaks TLS: ask it by https.\n";
    let shaken = async {
        let mut first = [0];
        stream.peek(&mut first).await?;
        if is_plain(first) {
            stream.write_all(REFUSAL).await?;
            stream.shutdown().await?;
            // Drain the input: closing with unread input makes the kernel discard the response.
            tokio::io::copy(&mut stream.take(1 << 20), &mut tokio::io::sink()).await?;
            let why = "it speaks plain HTTP; use https";
            return Err(io::Error::other(TlsError::General(why.into())));
        }
        let stream = TlsAcceptor::from(tls).accept(stream).await?;
        Ok(Stream::Right(Box::new(stream)))
    };
    timeout(TLS_TIMEOUT, shaken).await.unwrap_or(Err(io::ErrorKind::TimedOut.into()))
}
