//! One connection to one node at a time.

mod directory;
mod events;
mod exchange;
mod lease;
mod lock;
mod outage;
mod pages;
mod position;
mod renewal;
mod request;
mod tenure;
mod ttl;
mod watch;

use std::fmt;
use std::time::Duration;

use awc::http::Method;
use bytes::Bytes;
use tokio::time::Instant;

pub use self::lease::{Lease, LockLost, Moment};
pub use self::lock::{Leader, Lock};
pub use self::pages::Pages;
use self::request::{Parameters, Request, encoded, path, put};
pub use self::tenure::Tenure;
pub use self::watch::{Change, ChangeKind, Watcher};
use super::answer::{KeyNode, Written};
use super::cluster::ClusterPin;
use super::retries::Numbering;
use super::security::{Bounds, Credentials, Security};
use super::{ClientError, Retries};

/// One TCP connection to one node, opened by the first request and kept.
///
/// It belongs to an actix system. Any error closes it, so that a late answer
/// is never taken for the next one's; the request after opens a new one, to
/// another node if there is one and this one cannot serve now.
pub struct Connection {
    urls: Vec<String>,
    /// Which of them is asked.
    current: usize,
    request_timeout: Duration,
    /// When all requests are over.
    deadline: Option<Instant>,
    /// Whether reads ask a quorum.
    reads_ask_quorum: bool,
    credentials: Credentials,
    client: awc::Client,
    retries: Option<Retries>,
    numbering: Numbering,
    /// Whether the nodes heed the names of requests, once that is known.
    heeds_names: Option<bool>,
    pin: Option<ClusterPin>,
    /// Whether the current node has passed the pin since the last error.
    is_verified: bool,
    /// Consecutive errors at nodes that had not passed the pin.
    unverified_errors: usize,
}

/// What a key must be for a compare-and-swap to be done.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Expected<'a> {
    /// Its modified index; at least 1, as 0 means "any" to etcd.
    Index(u64),
    /// Its value; not empty, which etcd refuses.
    Value(&'a [u8]),
    /// Both.
    Both {
        /// Its modified index.
        index: u64,
        /// Its value.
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
    /// A connection to the node at `url` (`http://HOST:PORT`). A request
    /// takes at most `request_timeout`, connecting included, not counting the time in which a large
    /// value is on the wire. A mutation of unknown outcome is asked for again as [`Retries::default`] has it.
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
            numbering: Numbering::new(),
            heeds_names: None,
            pin: None,
            is_verified: false,
            unverified_errors: 0,
        }
    }

    /// Goes on at this node of the same cluster too, when another one cannot
    /// be reached.
    ///
    /// The connection stays on the first cluster that it identifies. Before writing to a
    /// node it asks for the cluster ID, in a separate request with its own timeout. A node
    /// of another cluster counts as unreachable ([`ErrorKind::Connect`]), until all nodes have
    /// failed in a row: then the [mismatch](ClientError::is_cluster_mismatch) is permanent.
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

    /// The `Authorization` header for the current node.
    fn authorization(&self) -> Option<String> {
        self.credentials.authorization(&self.urls[self.current])
    }

    /// Stays on the same cluster as all other clients that share `pin`.
    pub fn with_pin(mut self, pin: &ClusterPin) -> Connection {
        (self.pin, self.is_verified) = (Some(pin.clone()), false);
        self
    }

    /// Asks again as told; `None`: never, and requests have no names.
    pub fn with_retries(mut self, retries: Option<Retries>) -> Connection {
        self.retries = retries;
        self
    }

    /// Asks for nothing any more after this time, whatever a request or the retries
    /// may take otherwise.
    pub fn with_deadline(mut self, deadline: Instant) -> Connection {
        self.deadline = Some(deadline);
        self
    }

    /// Moves the deadline, for work that should time out only if it makes no progress.
    pub fn set_deadline(&mut self, deadline: Instant) {
        self.deadline = Some(deadline);
    }

    /// Reads what the node has by itself, which may be old (`quorum=false`).
    pub fn with_stale_reads(mut self) -> Connection {
        self.reads_ask_quorum = false;
        self
    }

    /// A separate connection to the same nodes, with linearizable reads and no deadline. It is
    /// always pinned, because watch positions and leases mean nothing in another cluster.
    fn fork(&self) -> Connection {
        Connection {
            urls: self.urls.clone(),
            current: self.current,
            retries: self.retries,
            heeds_names: self.heeds_names,
            pin: Some(self.pin.clone().unwrap_or_default()),
            ..Connection::new(&self.urls[0], self.request_timeout)
        }
        .with_credentials(self.credentials.clone())
    }

    /// Moves to the node that a fork has failed over to, to avoid repeating its timeouts.
    fn follow(&mut self, fork: &Connection) {
        if self.current != fork.current {
            (self.current, self.is_verified) = (fork.current, false);
        }
        if fork.is_verified {
            (self.is_verified, self.unverified_errors) = (true, 0);
        }
    }

    /// Reads a key; `None` when it is absent. The read is linearizable
    /// (`quorum=true`) unless told otherwise.
    pub async fn get(&mut self, key: &str) -> Result<Option<KeyNode>, ClientError> {
        let path = format!("{}?quorum={}", path(key), self.reads_ask_quorum);
        let response = self.exchange(&Request::of(Method::GET, path)).await?;
        response.answer().read().map_err(|kind| self.error(&Method::GET, kind))
    }

    /// Reads the value of a key byte for byte; `None` when it is absent. The read is
    /// linearizable unless told otherwise. JSON has no bytes, and a server that answers in JSON alone, as
    /// etcd does, has put U+FFFD in the place of what is not UTF-8.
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

    /// Writes the value whatever is there.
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

/// A client of one connection that lives until it breaks.
///
/// Connecting may take nine tenths of the request's time. So when the time
/// of a whole request is over, it was connected, and only then is the effect
/// in doubt.
fn new_client(credentials: &Credentials, request_timeout: Duration) -> awc::Client {
    let (connect, handshake) = (request_timeout / 10 * 6, request_timeout / 10 * 3);
    credentials.http_client(Bounds { connections: 1, connect, handshake, idle: Duration::MAX })
}
