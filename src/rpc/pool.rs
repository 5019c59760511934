//! The connections to another node.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::pin::{Pin, pin};
use std::rc::{Rc, Weak};
use std::task::{Context, Waker};
use std::time::{Duration, Instant};

use awc::http::Uri;
use bytes::Bytes;
use requests::context::context;
use resolver::Responder;
use tokio::io::ReadBuf;
use tokio::time::timeout;

use super::call_error::CallError;
use super::http1::{self, Request, Response};
use super::latency::{MAX_ALLOWANCE, OVERLOAD_PATIENCE, ROUND_TRIPS};
use super::stall::MAX_LISTENERS;
use super::window::MAX_BATCHES;
use crate::client::{Destination, PeerStream, Progress, tls_generation};

/// How long connecting to a nearby node may take. It is short because a network that drops packets
/// silently makes the system wait ever longer before it tries again; a new attempt does not. A
/// lookup that takes longer goes on, and serves the next attempt.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(200);

/// How long the other node may take for TLS on it: it is busy with other things too.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(1);

/// A node that responds within this time needs no more than that, even behind a proxy.
const QUICK_RESPONSE: Duration = Duration::from_millis(100);

/// How long a connection is kept without a batch. That is less than the other node or a usual proxy
/// keeps it, and long enough that the quiet lanes need no new handshakes after an overload.
const IDLE: Duration = Duration::from_secs(50);
/// A link never uses more connections at once.
const MAX_IDLE_CONNECTIONS: usize = MAX_BATCHES + MAX_LISTENERS;

/// Connections to an unexpected server are replaced at most this often.
const RECONNECT_PAUSE: Duration = Duration::from_millis(250);
/// On a slow link they are kept for this many response times, up to a limit. Until a proposer knows
/// its cluster, no server is the expected one, and replies on new connections would all be too late.
const RECONNECT_RESPONSES: u32 = 10;
const MAX_RECONNECT_PAUSE: Duration = Duration::from_secs(10);

/// Raises the current node's timeouts for connecting to a node and for calling it to at least
/// `timeout`. Only the first call counts.
pub fn wait_at_least(timeout: Duration) {
    context().settings.least_peer_timeout.get_or_init(|| timeout);
}

/// A default timeout, as [`wait_at_least`] has raised it.
pub fn raised(timeout: Duration) -> Duration {
    context().settings.least_peer_timeout.get().map_or(timeout, |least| timeout.max(*least))
}

/// A new link need not fail first to learn what the other links have measured.
fn at_distance(handshake_timeout: Duration) -> Duration {
    raised(handshake_timeout).max(ROUND_TRIPS * context().distances.farthest())
}

/// A proxy on a default port may compare the header with the bare name.
fn host_header(authority: &str) -> &str {
    let host = authority.rsplit_once('@').map_or(authority, |(_, host)| host);
    host.strip_suffix(":80").or(host.strip_suffix(":443")).unwrap_or(host)
}

/// The connections that wait for a request, and since when. They take turns, so that all stay open.
type Idle = RefCell<VecDeque<(Instant, Box<Connection>)>>;

/// A connection for one request at a time.
pub struct Connection {
    stream: PeerStream,
    /// The base URL that it leads to, and its host and path as a request names them.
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
        if response.keeps_connection
            && let Some(idle) = self.pool.upgrade()
        {
            let mut idle = idle.borrow_mut();
            idle.push_back((Instant::now(), self));
            if idle.len() > MAX_IDLE_CONNECTIONS {
                idle.pop_front();
            }
        }
        Ok(response)
    }

    /// Whether the other end has neither closed it nor written to it since the last response.
    fn is_quiet(&mut self) -> bool {
        let (mut context, mut byte) = (Context::from_waker(Waker::noop()), [0]);
        Pin::new(self.stream.io())
            .poll_read(&mut context, &mut ReadBuf::new(&mut byte))
            .is_pending()
    }
}

/// Connections made with the same certificates.
pub struct Pool {
    generation: Cell<Option<u64>>,
    /// Replacing the list also closes the connections that are in use, once they are done.
    idle: RefCell<Rc<Idle>>,
    destination: Destination,
    /// When the connections were last dropped for leading to an unexpected server.
    dropped: Cell<Option<Instant>>,
    reconnect_pause: Cell<Duration>,
    handshake_timeout: Cell<Duration>,
}

impl Pool {
    /// No connections yet.
    pub fn new() -> Pool {
        let (idle, destination, dropped) = Default::default();
        let handshake_timeout = Cell::new(HANDSHAKE_TIMEOUT);
        Pool {
            generation: tls_generation().into(),
            idle,
            destination,
            dropped,
            reconnect_pause: Cell::new(RECONNECT_PAUSE),
            handshake_timeout,
        }
    }

    /// An idle connection to this base URL, or a new one, which `progress` then follows. After an
    /// error, no byte of a request has left.
    ///
    /// TLS may take up to [`OVERLOAD_PATIENCE`] if the caller `is_patient` once the usual time is over.
    pub async fn connection(
        &self,
        url: &str,
        progress: &Progress,
        is_patient: &dyn Fn() -> bool,
    ) -> Result<Box<Connection>, CallError> {
        // After a reload, both ends verify again. Batches in flight finish.
        if self.generation.get().is_some() && self.generation.get() != tls_generation() {
            self.generation.set(tls_generation());
            self.disconnect();
        }
        let Some(connection) = self.take_idle(url) else {
            return Box::pin(self.connect(url, progress, is_patient)).await;
        };
        connection.stream.report_to(progress);
        Ok(connection)
    }

    /// A connection for a request that is no batch. The caller bounds the time.
    pub async fn patient_connection(&self, url: &str) -> Result<Box<Connection>, CallError> {
        self.connection(url, &Progress::default(), &|| true).await
    }

    fn take_idle(&self, url: &str) -> Option<Box<Connection>> {
        let idle = self.idle.borrow();
        let mut idle = idle.borrow_mut();
        loop {
            let position = idle.iter().position(|(_, connection)| connection.url == url)?;
            let (since, mut connection) = idle.remove(position)?;
            if since.elapsed() < IDLE && connection.is_quiet() {
                return Some(connection);
            }
        }
    }

    async fn connect(
        &self,
        url: &str,
        progress: &Progress,
        is_patient: &dyn Fn() -> bool,
    ) -> Result<Box<Connection>, CallError> {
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
        let mut stream =
            PeerStream::connect(&uri, &self.destination, raised(CONNECT_TIMEOUT)).await?;
        stream.report_to(progress);
        if PeerStream::needs_tls(&uri) {
            let usual = at_distance(self.handshake_timeout.get());
            let mut handshake = pin!(stream.with_tls(&uri));
            let mut result = timeout(usual, &mut handshake).await;
            if result.is_err() && is_patient() {
                let _probing = progress.probe_host();
                result =
                    timeout(at_distance(OVERLOAD_PATIENCE).saturating_sub(usual), handshake).await;
            }
            stream = result.map_err(|_| "timeout during the TLS handshake".to_owned())??;
        }
        let host = host_header(authority).to_owned();
        let base_path = uri.path().trim_end_matches('/').to_owned();
        Ok(Box::new(Connection { stream, url: url.to_owned(), host, base_path, pool }))
    }

    /// Records that connecting failed after this time. Behind a proxy, TLS has to wait for the
    /// proxy's own handshakes, so it gets more time after a timeout.
    pub fn note_no_connection(&self, took: Duration) {
        let timeout = self.handshake_timeout.get();
        if self.generation.get().is_some() && took >= timeout {
            self.handshake_timeout.set(MAX_ALLOWANCE.min(3 * timeout));
        }
    }

    /// Records that a request got its response after this time.
    pub fn note_response(&self, took: Duration) {
        let pause = RECONNECT_RESPONSES * took;
        self.reconnect_pause.set(pause.clamp(RECONNECT_PAUSE, MAX_RECONNECT_PAUSE));
        if took < QUICK_RESPONSE {
            self.handshake_timeout.set(HANDSHAKE_TIMEOUT);
        }
    }

    /// Takes note of who responded. Unless that is the expected node, the next request connects
    /// again, because the name may have another address by now.
    pub fn report(&self, responder: Responder) {
        if responder != Responder::Expected
            && self.dropped.get().is_none_or(|at| at.elapsed() >= self.reconnect_pause.get())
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
            for number in 1.. {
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
        let pool = Pool::new();
        let get = async |connection: Box<Connection>, path| {
            let request = connection.request("GET", path, Bytes::new());
            connection.exchange(request, 1).await.unwrap().body
        };
        let next = async || pool.patient_connection(&url).await.unwrap();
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

    #[test]
    fn connections_to_an_unidentified_server_are_kept_longer_on_a_slow_link() {
        let pool = Pool::new();
        for (took_ms, pause_ms) in [(2000, 10_000), (500, 5000), (1, 250)] {
            pool.note_response(Duration::from_millis(took_ms));
            assert_eq!(pool.reconnect_pause.get(), Duration::from_millis(pause_ms));
        }
    }

    #[test]
    fn tls_gets_more_time_after_a_timeout_until_the_node_responds_quickly() {
        let pool = Pool { generation: Cell::new(Some(1)), ..Pool::new() };
        pool.note_no_connection(CONNECT_TIMEOUT);
        assert_eq!(pool.handshake_timeout.get(), HANDSHAKE_TIMEOUT, "the host is unreachable");
        pool.note_no_connection(HANDSHAKE_TIMEOUT);
        pool.note_response(Duration::from_millis(500));
        assert_eq!(pool.handshake_timeout.get(), 3 * HANDSHAKE_TIMEOUT);
        pool.note_response(Duration::from_millis(1));
        assert_eq!(pool.handshake_timeout.get(), HANDSHAKE_TIMEOUT);
    }
}
