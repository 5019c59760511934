//! Accepts connections, begins TLS, and hands each to the HTTP/1 or the gRPC server.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::{Error as TlsError, ServerConfig};

use super::hosts;
use crate::chaos::Chaos;
use crate::grpc;
use crate::http::{self, Connections, Stream};
use crate::rpc::RepeatedWarning;
use crate::tls::{self, Callers, Tls};

/// How long a client may take to send the head of a request.
pub const HEAD_TIMEOUT: Duration = Duration::from_secs(5);
/// How much of its answers the system keeps for a connection before it is sent.
const UNSENT_BYTES: u32 = 128 << 10;
/// How long nothing is accepted after an error.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// How often the system probes an idle gRPC client, whose host may have vanished.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(15);
/// The first bytes of every HTTP/2 connection (RFC 9113 §3.4).
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// How often an incomplete preface is checked again.
const PREFACE_PAUSE: Duration = Duration::from_millis(50);

/// The servers behind one listener.
pub struct Servers {
    pub name: &'static str,
    pub tls: Option<(Tls, Callers)>,
    pub connections: Connections,
    pub chaos: Chaos,
    pub http1: Box<dyn Fn(Stream, SocketAddr) -> LocalBoxFuture<'static, ()>>,
    pub grpc: Option<Rc<grpc::Server>>,
    pub rules: Rules,
    pub rejections: RefCell<RepeatedWarning>,
}

/// Restrictions that only etcd's flags ask for.
#[derive(Clone, Copy, Default)]
pub struct Rules {
    /// A caller must connect from a host that its certificate names.
    pub checks_hosts: bool,
    /// HTTP/1 is not served.
    pub is_grpc_only: bool,
}

impl Servers {
    /// Serves up to `most` sockets and closes further ones. Dropping the future closes them all.
    pub async fn accept(self: Rc<Self>, listener: TcpListener, most: impl Fn() -> usize) {
        let (mut connections, mut handshakes) = (JoinSet::new(), Handshakes::default());
        loop {
            tokio::select! {
                accepted = listener.accept() => match accepted {
                    Ok(_) if count_open(&mut connections) >= most() => {}
                    Ok((stream, peer)) => {
                        prepare(&stream);
                        let is_shaken = Rc::new(Cell::new(self.tls.is_none()));
                        let serve = self.clone().serve(stream, peer, is_shaken.clone());
                        handshakes.note(connections.spawn_local(serve), is_shaken);
                        // Those that are served go on between two that come.
                        tokio::task::yield_now().await;
                    }
                    // Of that connection, or of the process: then others have to end.
                    Err(error) => {
                        log::debug!("{}: a connection was not accepted: {error}", self.name);
                        sleep(ACCEPT_PAUSE).await;
                    }
                },
                Some(_) = connections.join_next() => {}
            }
        }
    }

    async fn serve(self: Rc<Self>, stream: TcpStream, peer: SocketAddr, is_shaken: Rc<Cell<bool>>) {
        let Some((tls, callers)) = &self.tls else {
            return self.dispatch(Stream::Left(stream), peer).await;
        };
        let config =
            if self.grpc.is_some() { tls.server_with_http2() } else { tls.server(*callers) };
        let shaken = shake_hands(stream, config.expect("a node has its own certificate")).await;
        let name = self.name;
        if let Ok(stream) = &shaken
            && self.rules.checks_hosts
            && let Some(hosts) = certificates(stream).first().map(tls::hosts)
            && timeout(HEAD_TIMEOUT, hosts::is_among(peer.ip(), &hosts)).await != Ok(true)
        {
            is_shaken.set(true);
            let why = format!(
                "its certificate is for {hosts:?}; add this address to it, or set \
                 --peer-skip-client-san-verification"
            );
            return self.log_rejection(peer, &why);
        }
        is_shaken.set(true);
        match shaken {
            Ok(stream) => tokio::select! {
                biased;
                why = tls.distrusted(certificates(&stream)) => {
                    log::warn!("{name}: closing the connection from {peer}: {why}");
                }
                () = self.dispatch(stream, peer) => {}
            },
            Err(error) => match tls::rejection(&error) {
                Some(why) => self.log_rejection(peer, &why),
                None => log::debug!("{name}: {peer} does not speak TLS: {error}"),
            },
        }
    }

    /// Omits the port, so that a client which retries repeats the same line, which is logged rarely.
    fn log_rejection(&self, peer: SocketAddr, why: &str) {
        let (name, address) = (self.name, peer.ip().to_canonical());
        let line = format_args!("{name}: rejected the TLS handshake of {address}: {why}");
        self.rejections.borrow_mut().say(&line);
    }

    async fn dispatch(&self, mut stream: Stream, peer: SocketAddr) {
        const TOO_SLOW: &[u8] =
            b"HTTP/1.1 408 Request Timeout\r\nconnection: close\r\ncontent-length: 0\r\n\r\n";
        const GRPC_ONLY: &[u8] = b"HTTP/1.1 505 HTTP Version Not Supported\r\n\
            connection: close\r\ncontent-length: 0\r\n\r\n";
        let Some(server) = &self.grpc else { return (self.http1)(stream, peer).await };
        // The cap and injected faults also apply to a client that has sent nothing yet.
        let (connection, chaos) = (self.connections.track(), self.chaos.note_client(tcp(&stream)));
        let is_http2 = tokio::select! {
            biased;
            () = connection.dismissed() => return,
            is_http2 = timeout(HEAD_TIMEOUT, is_http2(&mut stream)) => is_http2,
        };
        match is_http2 {
            Ok(Ok(true)) => {
                keep_alive(tcp(&stream));
                let caller =
                    self.tls.as_ref().and_then(|(tls, _)| tls.caller(certificates(&stream)));
                Box::pin(grpc::http2::serve(server.clone(), stream, connection, caller)).await;
            }
            Ok(Ok(false)) if self.rules.is_grpc_only => {
                drop(stream.write_all(GRPC_ONLY).await.and(stream.shutdown().await));
            }
            Ok(Ok(false)) => {
                // The HTTP/1 server registers the connection itself.
                drop((connection, chaos));
                (self.http1)(stream, peer).await;
            }
            Ok(Err(error)) => log::debug!("{}: {peer} sent no request: {error}", self.name),
            Err(_) => drop(stream.write_all(TOO_SLOW).await.and(stream.shutdown().await)),
        }
    }
}

/// Looks at the first bytes without consuming them. ALPN alone does not decide: it prefers HTTP/1.1
/// for the sake of browsers, and gRPC clients that offer both use HTTP/2 regardless.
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

fn tcp(stream: &Stream) -> &TcpStream {
    match stream {
        Stream::Left(tcp) => tcp,
        Stream::Right(tls) => tls.get_ref().0,
    }
}

fn certificates(stream: &Stream) -> &[CertificateDer<'static>] {
    match stream {
        Stream::Left(_) => &[],
        Stream::Right(tls) => tls.get_ref().1.peer_certificates().unwrap_or_default(),
    }
}

fn keep_alive(stream: &TcpStream) {
    let probes =
        TcpKeepalive::new().with_time(KEEPALIVE_INTERVAL).with_interval(KEEPALIVE_INTERVAL);
    if let Err(error) = SockRef::from(stream).set_tcp_keepalive(&probes) {
        log::debug!("could not enable TCP keepalive: {error}");
    }
}

/// Forgets finished connections first: thousands of watchers may have left together.
fn count_open(connections: &mut JoinSet<()>) -> usize {
    while connections.try_join_next().is_some() {}
    connections.len()
}

/// Those that are under way. Who only connects must not take the place of others: when
/// there are too many, the oldest gives way.
#[derive(Default)]
struct Handshakes(VecDeque<(AbortHandle, Rc<Cell<bool>>)>);

impl Handshakes {
    const MOST: usize = 256;

    fn note(&mut self, task: AbortHandle, is_over: Rc<Cell<bool>>) {
        self.0.push_back((task, is_over));
        while self.0.front().is_some_and(|(_, is_over)| is_over.get()) {
            self.0.pop_front();
        }
        if self.0.len() > Self::MOST
            && let Some((oldest, _)) = self.0.pop_front()
        {
            oldest.abort();
        }
    }
}

/// Begins TLS on a connection. Who speaks HTTP without it is told so.
async fn shake_hands(mut stream: TcpStream, tls: Arc<ServerConfig>) -> io::Result<Stream> {
    const REFUSAL: &[u8] = b"HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\
        Content-Type: text/plain\r\nContent-Length: 43\r\n\r\n\
        This listener speaks TLS: ask it by https.\n";
    let shaken = async {
        let mut first = [0];
        stream.peek(&mut first).await?;
        if first[0].is_ascii_uppercase() {
            stream.write_all(REFUSAL).await?;
            stream.shutdown().await?;
            // So that the system does not throw away the answer.
            tokio::io::copy(&mut stream.take(1 << 20), &mut tokio::io::sink()).await?;
            let why = "it speaks plain HTTP; use https";
            return Err(io::Error::other(TlsError::General(why.into())));
        }
        let stream = TlsAcceptor::from(tls).accept(stream).await?;
        Ok(Stream::Right(Box::new(stream)))
    };
    timeout(HEAD_TIMEOUT, shaken).await.unwrap_or(Err(io::ErrorKind::TimedOut.into()))
}

/// Has the system send each answer at once, and end a connection whose other side
/// takes nothing more.
fn prepare(stream: &TcpStream) {
    let socket = SockRef::from(stream);
    let prepared = socket
        .set_tcp_nodelay(true)
        .and_then(|()| socket.set_tcp_user_timeout(Some(http::SEND_TIMEOUT)))
        .and_then(|()| socket.set_tcp_notsent_lowat(UNSENT_BYTES));
    if let Err(error) = prepared {
        log::debug!("a connection without its options: {error}");
    }
}
