//! A connection to one node at a time, and the basic operations on v2 keys.
//!
//! Read `Connection` here first, and then `connection/exchange.rs`, which sends and retries
//! requests. The other files in `connection/` add listings, TTLs, `Watcher` and `Lock`.

mod backoff;
mod directory;
mod events;
mod exchange;
mod lease;
mod lease_keeper;
mod lock;
mod pages;
pub(crate) mod pool;
mod position;
mod queue;
mod renewal;
mod request;
mod ttl;
mod watch;

use std::fmt;
use std::time::Duration;

use awc::http::Method;
use bytes::Bytes;
use tokio::time::Instant;

pub use self::lease::{BootInstant, Lease, LockLost};
pub use self::lease_keeper::LeaseKeeper;
pub use self::lock::{Leader, Lock};
pub use self::pages::Pages;
use self::request::{Parameters, Request, encoded, path, put};
pub use self::watch::{Change, ChangeKind, Watcher};
use super::cluster_pin::ClusterPin;
use super::response::{KeyNode, Written};
use super::retries::RequestIds;
use super::security::{Bounds, Credentials, Security};
use super::{ClientError, Retries};

/// One TCP connection to one node, opened by the first request and kept.
///
/// It must be used within an actix system or tokio's `LocalSet`, and is neither `Send` nor `Clone`.
/// A [`Handle`](crate::Handle) is both. Any error closes it, so that a late response is never
/// mistaken for the next one. The next request reconnects, to another node if there is one and the
/// error was transient.
pub struct Connection {
    urls: Vec<String>,
    /// The index of the URL in use.
    current: usize,
    request_timeout: Duration,
    deadline: Option<Instant>,
    /// Whether reads are linearizable.
    reads_ask_quorum: bool,
    credentials: Credentials,
    client: awc::Client,
    retries: Option<Retries>,
    numbering: RequestIds,
    /// Whether the nodes honor `Idempotency-Key`, once that is known.
    heeds_names: Option<bool>,
    pin: Option<ClusterPin>,
    /// Whether the current node has reported the expected cluster ID (`pin`) since the last error.
    is_verified: bool,
    /// The number of consecutive errors at nodes whose cluster ID had not been verified.
    unverified_errors: usize,
}

/// The condition of a compare-and-swap.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Expected<'a> {
    /// The key has this modified index, which must be at least 1: to etcd, 0 means any index.
    Index(u64),
    /// The key has this value, which must not be empty: etcd rejects that.
    Value(&'a [u8]),
    /// The key has both this index and this value.
    Both {
        /// The modified index that the key must have.
        index: u64,
        /// The value that the key must have.
        value: &'a [u8],
    },
}

impl Expected<'_> {
    fn parameters(&self) -> Parameters {
        let (index, value) = match *self {
            Expected::Index(index) => (Some(index), None),
            Expected::Value(value) => (None, Some(value)),
            Expected::Both { index, value } => (Some(index), Some(value)),
        };
        let index = index.map(|index| ("prevIndex", index.to_string().into()));
        let value = value.map(|value| ("prevValue", value.to_owned()));
        index.into_iter().chain(value).collect()
    }
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connection").field("urls", &self.urls).finish_non_exhaustive()
    }
}

impl Connection {
    /// Creates a connection to the node at `url` (`http://HOST:PORT`). A request takes at most
    /// `request_timeout`, including connecting, but not counting the transfer of a large value. A
    /// mutation with an unknown outcome is retried according to [`Retries::default`].
    pub fn new(url: &str, request_timeout: Duration) -> Connection {
        Connection {
            urls: vec![url.to_owned()],
            current: 0,
            request_timeout,
            deadline: None,
            reads_ask_quorum: true,
            credentials: Credentials::default(),
            client: new_client(&Credentials::default(), request_timeout),
            retries: Some(Retries::default()),
            numbering: RequestIds::new(),
            heeds_names: None,
            pin: None,
            is_verified: false,
            unverified_errors: 0,
        }
    }

    /// Adds another node of the same cluster, to fail over to.
    ///
    /// The connection accepts only the first cluster ID that it sees. Before writing to a node it
    /// asks for that node's ID, in a separate request with its own timeout. A node of another
    /// cluster counts as unreachable ([`ErrorKind::Connect`]). Once all nodes have failed in a row,
    /// the [mismatch](ClientError::is_cluster_mismatch) becomes a permanent error.
    ///
    /// [`ErrorKind::Connect`]: crate::ErrorKind::Connect
    pub fn with_other(mut self, url: &str) -> Connection {
        self.urls.push(url.to_owned());
        self.pin.get_or_insert_default();
        self
    }

    /// Uses these credentials instead of those given to [`secure`](crate::secure). Locks and
    /// watchers made from this connection use them too.
    pub fn with_security(self, security: &Security) -> Connection {
        self.with_credentials(Credentials::own(security))
    }

    fn with_credentials(mut self, credentials: Credentials) -> Connection {
        self.credentials = credentials;
        self.reconnect(self.request_timeout);
        self
    }

    /// Closes the TCP connection; the next request opens a new one.
    fn reconnect(&mut self, request_timeout: Duration) {
        self.client = new_client(&self.credentials, request_timeout);
    }

    fn authorization(&self) -> Option<String> {
        self.credentials.authorization(&self.urls[self.current])
    }

    /// Accepts only nodes with the cluster ID in `pin`, which other clients may share.
    pub fn with_pin(mut self, pin: &ClusterPin) -> Connection {
        (self.pin, self.is_verified) = (Some(pin.clone()), false);
        self
    }

    /// Sets the retry policy. With `None`, mutations are sent once and have no `Idempotency-Key`.
    pub fn with_retries(mut self, retries: Option<Retries>) -> Connection {
        self.retries = retries;
        self
    }

    /// Sets a deadline for all requests, which overrides their timeouts and retries.
    pub fn with_deadline(mut self, deadline: Instant) -> Connection {
        self.deadline = Some(deadline);
        self
    }

    /// Moves the deadline, for work that should time out only if it makes no progress.
    pub fn set_deadline(&mut self, deadline: Instant) {
        self.deadline = Some(deadline);
    }

    /// Makes reads use the node's local state, which may be stale (`quorum=false`).
    pub fn with_stale_reads(mut self) -> Connection {
        self.reads_ask_quorum = false;
        self
    }

    /// Returns a separate connection to the same nodes, with linearizable reads and no deadline. It
    /// always checks the cluster ID: watch positions and leases mean nothing in another cluster.
    fn fork(&self) -> Connection {
        let pin = Some(self.pin.clone().unwrap_or_default());
        Connection { deadline: None, reads_ask_quorum: true, pin, ..self.duplicate() }
    }

    /// Returns a separate connection with the same settings. It has request IDs of its own, because
    /// a node would take a write with a copied ID for a retry, and return another write's result.
    fn duplicate(&self) -> Connection {
        Connection {
            urls: self.urls.clone(),
            current: self.current,
            deadline: self.deadline,
            reads_ask_quorum: self.reads_ask_quorum,
            retries: self.retries,
            heeds_names: self.heeds_names,
            pin: self.pin.clone(),
            ..Connection::new(&self.urls[0], self.request_timeout)
        }
        .with_credentials(self.credentials.clone())
    }

    /// Switches to the node that `fork` uses, to avoid timing out on nodes that `fork` has left.
    fn follow(&mut self, fork: &Connection) {
        self.move_to(fork.current);
        if fork.is_verified {
            (self.is_verified, self.unverified_errors) = (true, 0);
        }
    }

    fn move_to(&mut self, node: usize) {
        if self.current != node {
            (self.current, self.is_verified) = (node, false);
        }
    }

    /// Reads a key, or returns `None` if it is absent. By default the read is linearizable
    /// (`quorum=true`).
    pub async fn get(&mut self, key: &str) -> Result<Option<KeyNode>, ClientError> {
        let path = format!("{}?quorum={}", path(key), self.reads_ask_quorum);
        let response = self.exchange(&Request::of(Method::GET, path)).await?;
        response.answer().read().map_err(|kind| self.error(&Method::GET, kind))
    }

    /// Reads the exact bytes of a key's value, or returns `None` if it is absent. By default the
    /// read is linearizable. A server that responds only in JSON, as etcd does, replaces invalid
    /// UTF-8 with U+FFFD.
    pub async fn get_value(&mut self, key: &str) -> Result<Option<Bytes>, ClientError> {
        let path = format!("{}?quorum={}", path(key), self.reads_ask_quorum);
        let request = Request { wants_bytes: true, ..Request::of(Method::GET, path) };
        let response = self.exchange(&request).await?;
        if response.status == 200 && response.is_bytes {
            return Ok(Some(response.body));
        }
        let node = response.answer().read().map_err(|kind| self.error(&Method::GET, kind))?;
        Ok(node.map(|node| node.value.into()))
    }

    /// Writes the value if the key is absent.
    pub async fn create(
        &mut self,
        key: &str,
        value: impl AsRef<[u8]>,
    ) -> Result<Written, ClientError> {
        self.put(key, value, vec![("prevExist", "false".into())]).await
    }

    /// Writes the value unconditionally.
    pub async fn set(
        &mut self,
        key: &str,
        value: impl AsRef<[u8]>,
    ) -> Result<Written, ClientError> {
        self.put(key, value, Vec::new()).await
    }

    /// Writes the value if the key is present.
    pub async fn update(
        &mut self,
        key: &str,
        value: impl AsRef<[u8]>,
    ) -> Result<Written, ClientError> {
        self.put(key, value, vec![("prevExist", "true".into())]).await
    }

    /// Writes the value if the key is as expected.
    pub async fn compare_and_swap(
        &mut self,
        key: &str,
        expected: Expected<'_>,
        value: impl AsRef<[u8]>,
    ) -> Result<Written, ClientError> {
        self.put(key, value, expected.parameters()).await
    }

    /// Removes the key if it is present.
    pub async fn delete(&mut self, key: &str) -> Result<Written, ClientError> {
        self.mutate(Request::of(Method::DELETE, path(key))).await
    }

    /// Removes the key if it is as expected.
    pub async fn compare_and_delete(
        &mut self,
        key: &str,
        expected: Expected<'_>,
    ) -> Result<Written, ClientError> {
        let path = format!("{}?{}", path(key), encoded(expected.parameters()));
        self.mutate(Request::of(Method::DELETE, path)).await
    }

    async fn put(
        &mut self,
        key: &str,
        value: impl AsRef<[u8]>,
        parameters: Parameters,
    ) -> Result<Written, ClientError> {
        self.mutate(put(key, value.as_ref(), parameters)).await
    }
}

/// Creates an HTTP client with a single connection, which is kept until it breaks.
///
/// The TCP and TLS handshakes together get nine tenths of the request timeout. A failure to connect
/// is thus reported as such, and never as a request timeout, whose outcome would be unknown.
fn new_client(credentials: &Credentials, request_timeout: Duration) -> awc::Client {
    let (connect, handshake) = (request_timeout / 10 * 6, request_timeout / 10 * 3);
    credentials.http_client(Bounds { connections: 1, connect, handshake, idle: Duration::MAX })
}
