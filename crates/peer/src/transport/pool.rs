//! A pool of HTTP/1 connections to another node. It drops a connection if a reload of the TLS
//! certificates has withdrawn trust from its server, and all connections if an unexpected server
//! responds.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::pin::Pin;
use std::rc::{Rc, Weak};
use std::task::Waker;
use std::time::{Duration, Instant};

use awc::http::Uri;
use bytes::Bytes;
use futures::future::LocalBoxFuture;
use net::dns::Responder;
use net::tcp::destination::Destination;
use net::tcp::progress::Progress;
use service::node::context::Context;
use tokio::io::ReadBuf;

use super::error::CallError;
use super::http1::{self, Request, Response};
use crate::link::stall::MAX_LISTENERS;
use crate::link::window::MAX_BATCHES;
use crate::timeouts;
use crate::timeouts::IDLE;
use crate::transport::stream::PeerStream;

/// A link (the sender of batches that uses a pool) needs one connection for each batch in flight,
/// and one for each timed-out batch whose response it still awaits.
const MAX_IDLE_CONNECTIONS: usize = MAX_BATCHES + MAX_LISTENERS;

/// Builds the `Host` header without a default port, because a proxy may expect the bare name.
fn host_header(authority: &str) -> &str {
    let host = authority.rsplit_once('@').map_or(authority, |(_, host)| host);
    host.strip_suffix(":80").or(host.strip_suffix(":443")).unwrap_or(host)
}

/// The idle connections, each with the time of its last use. They rotate, so all stay open.
type Idle = RefCell<VecDeque<(Instant, Box<Connection>)>>;

/// The remaining step after TCP has connected: the TLS handshake, if the URL requires one.
type Handshake = LocalBoxFuture<'static, Result<Box<Connection>, CallError>>;

/// A connection for one request at a time.
pub struct Connection {
    stream: PeerStream,
    /// The server's base URL. `host` and `base_path` are its parts, as used in requests.
    url: String,
    host: String,
    base_path: String,
    pool: Weak<Idle>,
}

impl Connection {
    /// A request for a path below the base URL.
    pub fn request(&self, method: &str, path: &str, body: Bytes) -> Request {
        Request::new(method, &self.host, [&self.base_path, path], body)
    }

    /// Sends a request. The connection returns to its pool only once the whole response is read.
    pub async fn exchange(
        mut self: Box<Self>,
        request: Request,
        max_bytes: usize,
    ) -> Result<Response, CallError> {
        let response = http1::exchange(self.stream.io(), request, max_bytes).await?;
        if response.keeps_connection {
            self.release();
        }
        Ok(response)
    }

    /// Returns this connection to its pool, for reuse.
    pub fn release(self: Box<Self>) {
        let Some(idle) = self.pool.upgrade() else { return };
        let mut idle = idle.borrow_mut();
        idle.push_back((Instant::now(), self));
        if idle.len() > MAX_IDLE_CONNECTIONS {
            idle.pop_front();
        }
    }

    /// Whether the other end has neither closed it nor written to it since the last response.
    fn is_quiet(&mut self) -> bool {
        let (mut context, mut byte) = (std::task::Context::from_waker(Waker::noop()), [0]);
        Pin::new(self.stream.io())
            .poll_read(&mut context, &mut ReadBuf::new(&mut byte))
            .is_pending()
    }
}

/// Reusable connections.
pub struct Pool {
    connect_timeout: Duration,
    /// Replacing the list also closes the connections that are in use, once they are done.
    idle: RefCell<Rc<Idle>>,
    /// Tracks which address the pool has connected to.
    destination: Destination,
    /// When the connections were last dropped for leading to an unexpected server.
    dropped: Cell<Option<Instant>>,
    /// How long the last response took.
    round_trip: Cell<Duration>,
}

impl Pool {
    /// Creates an empty pool.
    pub fn new(context: &Context) -> Pool {
        let (idle, destination, dropped, round_trip) = Default::default();
        Pool { connect_timeout: timeouts::connect(context), idle, destination, dropped, round_trip }
    }

    /// Takes an idle connection to this base URL, or opens a new one. Has no overall timeout.
    pub async fn connection(&self, url: &str) -> Result<Box<Connection>, CallError> {
        let progress = Progress::default();
        match self.take_idle(url, &progress) {
            Some(connection) => Ok(connection),
            None => self.connect(url, &progress).await?.await,
        }
    }

    /// Takes an idle connection to this base URL, and makes it report its traffic to `progress`.
    pub fn take_idle(&self, url: &str, progress: &Progress) -> Option<Box<Connection>> {
        let idle = self.idle.borrow();
        let mut idle = idle.borrow_mut();
        loop {
            let position = idle.iter().position(|(_, connection)| connection.url == url)?;
            let (since, mut connection) = idle.remove(position)?;
            if since.elapsed() < IDLE && connection.is_quiet() && connection.stream.is_trusted() {
                connection.stream.report_to(progress);
                return Some(connection);
            }
        }
    }

    /// Opens a TCP connection to this base URL, which reports its traffic to `progress`. Returns
    /// the pending handshake, which has no timeout of its own.
    pub async fn connect(&self, url: &str, progress: &Progress) -> Result<Handshake, CallError> {
        let pool = Rc::downgrade(&self.idle.borrow());
        let uri: Uri = url.parse().map_err(|error| format!("invalid URL: {error}"))?;
        let authority = match (uri.scheme_str(), uri.authority()) {
            (Some("http" | "https" | "unix" | "unixs"), Some(authority)) => authority.as_str(),
            _ => {
                return Err("invalid URL: it needs a host, and the scheme http or https"
                    .to_owned()
                    .into());
            }
        };
        let mut stream = PeerStream::connect(&uri, &self.destination, self.connect_timeout).await?;
        stream.report_to(progress);
        let (url, host) = (url.to_owned(), host_header(authority).to_owned());
        let base_path = uri.path().trim_end_matches('/').to_owned();
        Ok(Box::pin(async move {
            if PeerStream::needs_tls(&uri) {
                stream = stream.with_tls(&uri).await?;
            }
            Ok(Box::new(Connection { stream, url, host, base_path, pool }))
        }))
    }

    /// Records that a request got its response after this time.
    pub fn note_response(&self, took: Duration) {
        self.round_trip.set(took);
    }

    /// Records which node responded. Unless it is the expected one, this drops the connections (at
    /// a limited rate), because the DNS name may have another address by now.
    pub fn report(&self, responder: Responder) {
        let pause = timeouts::reconnect_pause(self.round_trip.get());
        if responder != Responder::Expected
            && self.dropped.get().is_none_or(|at| at.elapsed() >= pause)
        {
            self.dropped.set(Some(Instant::now()));
            self.disconnect();
        }
        self.destination.report(responder);
    }

    /// Drops the connections, for a caller that cannot tell whether they lead to the right node.
    pub fn disconnect(&self) {
        self.idle.take();
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;

    #[actix::test]
    async fn a_connection_is_used_again_unless_it_was_dropped_closed_or_abandoned() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/base/", listener.local_addr().unwrap());
        // Responds with the number of the connection, and then closes it if it is asked to.
        actix::spawn(async move {
            for number in 1..=9 {
                let (mut socket, mut buffer) = (listener.accept().await.unwrap().0, [0; 999]);
                actix::spawn(async move {
                    while let Ok(1..) = socket.read(&mut buffer).await {
                        assert!(buffer.starts_with(b"GET /base/"));
                        let response =
                            format!("HTTP/1.1 200 OK\r\ncontent-length: 1\r\n\r\n{number}");
                        socket.write_all(response.as_bytes()).await.unwrap();
                        if buffer.starts_with(b"GET /base/close") {
                            return;
                        }
                    }
                });
            }
        });
        let pool = Pool::new(&Context::default());
        let get = async |connection: Box<Connection>, path| {
            let request = connection.request("GET", path, Bytes::new());
            connection.exchange(request, 1).await.unwrap().body
        };
        let next = async || pool.connection(&url).await.unwrap();
        assert_eq!([get(next().await, "/").await, get(next().await, "/").await], ["1", "1"]);

        let in_use = next().await;
        pool.disconnect();
        assert_eq!([get(in_use, "/").await, get(next().await, "/close").await], ["1", "2"]);
        while pool.idle.borrow().borrow_mut()[0].1.is_quiet() {
            tokio::task::yield_now().await;
        }
        assert_eq!(get(next().await, "/").await, "3");

        drop(next().await);
        assert_eq!(get(next().await, "/").await, "4");
    }

    #[test]
    fn the_host_header_has_no_user_and_no_default_port() {
        let headers = ["a:80", "u@a:443", "a:8080", "[::1]:180", "[::80]"].map(host_header);
        assert_eq!(headers, ["a", "a", "a:8080", "[::1]:180", "[::80]"]);
    }
}
