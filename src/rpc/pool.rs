//! The connections to another node.

use std::cell::{Cell, RefCell};
use std::sync::OnceLock;
use std::time::Duration;

use awc::http::Method;

use super::window::MAX_BATCHES;
use crate::client::{Bounds, http_client, tls_generation, unix_client};

/// How long a connection may take to be made, its name to be looked up
/// included. It is short because a network that drops packets silently makes
/// the system wait ever longer before it tries again; a new attempt does not.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(200);

/// How long the other node may take for TLS on it: it is busy with other things too.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a connection is kept without a batch, which is less than the other node keeps
/// it.
const IDLE: Duration = Duration::from_secs(15);

static LEAST_TIMEOUT: OnceLock<Duration> = OnceLock::new();

/// Raises this process's timeouts for connecting to a node and for calling it to at least
/// `timeout`. Only the first call counts.
pub fn wait_at_least(timeout: Duration) {
    LEAST_TIMEOUT.get_or_init(|| timeout);
}

/// A default timeout, as [`wait_at_least`] has raised it.
pub fn raised(timeout: Duration) -> Duration {
    LEAST_TIMEOUT.get().map_or(timeout, |least| timeout.max(*least))
}

/// Connections made with the same certificates.
pub struct Pool {
    generation: Cell<Option<u64>>,
    /// Over TCP and over Unix sockets, each from its first use on.
    clients: RefCell<[Option<awc::Client>; 2]>,
}

impl Pool {
    /// No connections yet.
    pub fn new() -> Pool {
        Pool { generation: tls_generation().into(), clients: RefCell::default() }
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
            let (connect, handshake) = (raised(CONNECT_TIMEOUT), raised(HANDSHAKE_TIMEOUT));
            let bounds = Bounds { connections: MAX_BATCHES, connect, handshake, idle: IDLE };
            if unix.is_some() { unix_client(bounds) } else { http_client(bounds) }
        });
        client.request(method, unix.as_deref().unwrap_or(url))
    }
}
