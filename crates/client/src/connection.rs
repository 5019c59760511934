//! One connection to one node at a time.

mod directory;
mod events;
mod lease;
mod lock;
mod outage;
mod pages;
mod position;
mod renewal;
mod request;
mod ttl;
mod watch;

use std::fmt;
use std::time::Duration;

use awc::error::PayloadError;
use awc::http::Method;
use awc::http::header::{self, HeaderMap};
use bytes::Bytes;
use tokio::time::Instant;

pub use self::lease::{Lease, LockLost};
pub use self::lock::{Leader, Lock};
pub use self::pages::Pages;
use self::position::Position;
use self::request::{Parameters, Request, encoded, path, put};
pub use self::watch::{Change, ChangeKind, Watcher};
use super::answer::{HttpAnswer, KeyNode, Written};
use super::cluster::{self, ClusterPin};
use super::retries::Numbering;
use super::security::{Bounds, Credentials, Security};
use super::{ClientError, ErrorKind, Retries};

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

/// The header that names a request.
const NAME_HEADER: &str = "Idempotency-Key";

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
    /// takes at most `request_timeout`, connecting included; a mutation of
    /// unknown outcome is asked for again as [`Retries::default`] has it.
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

    /// Sends a mutation, and as long as its outcome is unknown again. An
    /// answer to a later try that it failed speaks of that try alone.
    async fn mutate(&mut self, mut request: Request) -> Result<Written, ClientError> {
        let Some(retries) = self.retries else {
            return self.try_to(&request).await;
        };
        request.name = Some(self.numbering.next());
        let began = Instant::now();
        let mut unknown: Option<ClientError> = None;
        for tried in 0..retries.tries.max(1) {
            if unknown.is_some() {
                tokio::time::sleep(Retries::pause(tried).min(self.time_left())).await;
                if began.elapsed() >= retries.within || self.time_left().is_zero() {
                    break;
                }
                match self.heeds_names().await {
                    Some(true) => {}
                    Some(false) => break,
                    None => continue,
                }
            }
            match self.try_to(&request).await {
                Ok(written) => return Ok(written),
                Err(error) if unknown.is_none() && !error.is_unknown() => return Err(error),
                Err(error) => {
                    let may_pass = error.may_pass();
                    unknown.get_or_insert(error);
                    if !may_pass {
                        break;
                    }
                }
            }
        }
        Err(unknown.expect("a try that is not answered leaves an error"))
    }

    async fn try_to(&mut self, request: &Request) -> Result<Written, ClientError> {
        self.find_verified_node(&request.method).await?;
        let response = self.exchange(request).await?;
        let written = response.answer().written_to(request.is_for_directory);
        written.map_err(|kind| self.error(&request.method, kind))
    }

    /// Advances to a node of the pinned cluster, trying each node once.
    async fn find_verified_node(&mut self, method: &Method) -> Result<(), ClientError> {
        let Some(pin) = self.pin.clone().filter(|_| !self.is_verified) else { return Ok(()) };
        let (mut mismatch, mut unreachable) = (None, None);
        for _ in 0..self.urls.len() {
            let url = &self.urls[self.current];
            let timeout = self.request_timeout.min(self.time_left());
            let id =
                cluster::probe(&self.client, url, self.authorization().as_deref(), timeout).await;
            let (slot, checked) = match id {
                Ok(Some(id)) => (&mut mismatch, pin.check(url, &id)),
                // Some servers of the v2 API have no ID.
                Ok(None) if !pin.is_set() => (&mut mismatch, Ok(())),
                Ok(None) => (&mut unreachable, Err("the node reports no cluster ID".into())),
                Err(ErrorKind::Connect(why)) => (&mut unreachable, Err(why)),
                Err(kind) => (&mut unreachable, Err(format!("cluster ID request failed: {kind}"))),
            };
            let Err(why) = checked else {
                self.is_verified = true;
                return Ok(());
            };
            let error = self.error(method, ErrorKind::Connect(why));
            if slot.is_none() || !error.may_pass() {
                *slot = Some(error);
            }
        }
        Err(mismatch.or(unreachable).expect("there is at least one node"))
    }

    /// Rejects a response from another cluster.
    fn check_cluster(&mut self, method: &Method, headers: &HeaderMap) -> Result<(), ErrorKind> {
        let (Some(pin), Some(id)) = (&self.pin, cluster::id_in(headers)) else { return Ok(()) };
        pin.check(&self.urls[self.current], id).map_err(|why| match *method {
            Method::GET => ErrorKind::Connect(why),
            // The node was replaced after it was verified. The write may have been applied
            // there, so its outcome is unknown and it must not be retried.
            _ => ErrorKind::BadBody(why),
        })?;
        self.is_verified = true;
        Ok(())
    }

    /// Whether the nodes heed the names of requests: those of gryadka do.
    /// `None` when it cannot be asked now.
    async fn heeds_names(&mut self) -> Option<bool> {
        if self.heeds_names.is_none() {
            let version = Request::of(Method::GET, "/version".to_owned());
            let answer = self.exchange(&version).await.ok()?;
            let body: serde_json::Value = serde_json::from_slice(&answer.body).unwrap_or_default();
            self.heeds_names = Some(answer.status == 200 && body.get("gryadka").is_some());
        }
        self.heeds_names
    }

    fn time_left(&self) -> Duration {
        let left = |deadline: Instant| deadline.saturating_duration_since(Instant::now());
        self.deadline.map_or(Duration::MAX, left)
    }

    /// Sends one request and reads the whole answer, in time.
    async fn exchange(&mut self, request: &Request) -> Result<Response, ClientError> {
        let timeout = self.request_timeout.min(self.time_left());
        if timeout.is_zero() {
            let kind = ErrorKind::Connect("deadline exceeded".to_owned());
            return Err(self.error(&request.method, kind));
        }
        if timeout < self.request_timeout {
            self.reconnect(timeout);
        }
        let url = format!("{}{}", self.urls[self.current], request.path);
        let mut sending = self.client.request(request.method.clone(), url);
        if let Some(authorization) = self.authorization() {
            sending = sending.insert_header((header::AUTHORIZATION, authorization));
        }
        if let Some(name) = &request.name {
            sending = sending.insert_header((NAME_HEADER, name.as_str()));
        }
        if request.is_patient {
            sending = sending.insert_header(("Prefer", format!("wait={}", ttl::seconds(timeout))));
        }
        if request.wants_bytes {
            sending = sending.insert_header((header::ACCEPT, BYTES));
        }
        let answer = async {
            let sent = match &request.form {
                Some(form) => sending
                    .insert_header((header::CONTENT_TYPE, "application/x-www-form-urlencoded"))
                    .send_body(form.clone()),
                None => sending.send(),
            };
            let mut response = sent.await.map_err(ErrorKind::from)?;
            self.check_cluster(&request.method, response.headers())?;
            let limit = request.max_response_bytes;
            let body = response.body().limit(limit).await;
            let body = body.map_err(|error| body_error(error, limit))?;
            if announced_length(response.headers()).is_some_and(|length| length > body.len()) {
                return Err(ErrorKind::Closed("incomplete response".to_owned()));
            }
            let content_type = response.headers().get(header::CONTENT_TYPE);
            let is_bytes = content_type.is_some_and(|content_type| content_type == BYTES);
            let position = Position::from_headers(response.headers());
            Ok(Response { status: response.status().as_u16(), body, is_bytes, position })
        };
        let answer = match tokio::time::timeout(timeout, answer).await {
            Ok(answer) => answer,
            Err(_) => Err(ErrorKind::Timeout(Duration::from_millis(timeout.as_millis() as u64))),
        };
        answer.map_err(|kind| self.error(&request.method, kind))
    }

    /// An error, after which the connection is a new one.
    fn error(&mut self, method: &Method, kind: ErrorKind) -> ClientError {
        self.reconnect(self.request_timeout);
        let was_verified = std::mem::take(&mut self.is_verified);
        self.unverified_errors = if was_verified { 0 } else { self.unverified_errors + 1 };
        let endpoint = self.urls[self.current].clone();
        let mut error = ClientError { endpoint, kind, mutation: *method != Method::GET };
        if error.may_pass() {
            self.current = (self.current + 1) % self.urls.len();
        }
        if self.unverified_errors >= self.urls.len() {
            error.make_mismatch_permanent();
        }
        error
    }
}

/// The media type of a value alone.
const BYTES: &str = "application/octet-stream";

/// What a node answers.
struct Response {
    status: u16,
    body: Bytes,
    /// Whether the body is a value alone.
    is_bytes: bool,
    position: Option<Position>,
}

impl Response {
    fn answer(&self) -> HttpAnswer<'_> {
        HttpAnswer { status: self.status, body: &self.body }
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

/// What awc does not check: a connection that breaks inside the body looks
/// to it like the body's end.
fn announced_length(headers: &HeaderMap) -> Option<usize> {
    headers.get(header::CONTENT_LENGTH)?.to_str().ok()?.parse().ok()
}

fn body_error(error: PayloadError, limit: usize) -> ErrorKind {
    match error {
        PayloadError::Overflow => ErrorKind::BadBody(format!("the response exceeds {limit} bytes")),
        error => ErrorKind::Closed(error.to_string()),
    }
}
