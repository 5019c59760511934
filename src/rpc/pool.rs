//! The connections to another node.

use std::cell::{Cell, RefCell};
use std::future::pending;
use std::time::{Duration, Instant};

use awc::http::Method;
use requests::context::context;
use resolver::Responder;
use tokio::time::sleep;

use super::latency::{MAX_ALLOWANCE, OVERLOAD_PATIENCE, ROUND_TRIPS};
use super::stall::{MAX_LISTENERS, Transfers};
use super::window::MAX_BATCHES;
use crate::client::{Bounds, Destination, Progress, http_client_to, tls_generation, unix_client};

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

/// Connections made with the same certificates.
pub struct Pool {
    generation: Cell<Option<u64>>,
    /// Over TCP and over Unix sockets, each from its first use on.
    clients: RefCell<[Option<awc::Client>; 2]>,
    destination: Destination,
    /// When the connections were last dropped for leading to an unexpected server.
    dropped: Cell<Option<Instant>>,
    reconnect_pause: Cell<Duration>,
    handshake_timeout: Cell<Duration>,
}

impl Pool {
    /// No connections yet.
    pub fn new() -> Pool {
        let (clients, destination, dropped) = Default::default();
        let handshake_timeout = Cell::new(HANDSHAKE_TIMEOUT);
        Pool {
            generation: tls_generation().into(),
            clients,
            destination,
            dropped,
            reconnect_pause: Cell::new(RECONNECT_PAUSE),
            handshake_timeout,
        }
    }

    /// Resolves if TLS takes too long on the connection of a request that has just begun. During an
    /// overload, and for a caller that does not ask, the limit is [`OVERLOAD_PATIENCE`].
    pub async fn handshake_stalls(&self, progress: &Progress, transfers: &Transfers) {
        if self.generation.get().is_some() {
            sleep(at_distance(self.handshake_timeout.get())).await;
            if progress.is_connected() && !transfers.spares_handshakes() {
                return;
            }
        }
        pending().await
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
            self.clients.take();
        }
        self.destination.report(responder);
    }

    /// Drops the connections, for a caller that cannot tell whether they lead to the right node.
    pub fn disconnect(&self) {
        self.clients.take();
    }

    pub fn post(&self, url: &str) -> awc::ClientRequest {
        self.request(Method::POST, url)
    }

    pub fn get(&self, url: &str) -> awc::ClientRequest {
        self.request(Method::GET, url)
    }

    /// Reconnects after a reload, so that both ends verify again. Batches in flight finish.
    fn request(&self, method: Method, url: &str) -> awc::ClientRequest {
        if self.generation.get().is_some() && self.generation.get() != tls_generation() {
            self.generation.set(tls_generation());
            self.clients.take();
        }
        let unix = url.strip_prefix("unix").map(|rest| format!("http{rest}"));
        let mut clients = self.clients.borrow_mut();
        let client = clients[usize::from(unix.is_some())].get_or_insert_with(|| {
            let (connect, handshake) = (raised(CONNECT_TIMEOUT), at_distance(OVERLOAD_PATIENCE));
            let connections = MAX_BATCHES + MAX_LISTENERS;
            let bounds = Bounds { connections, connect, handshake, idle: IDLE };
            if unix.is_some() {
                unix_client(bounds)
            } else {
                http_client_to(&self.destination, bounds)
            }
        });
        client.request(method, unix.as_deref().unwrap_or(url))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
