//! The connection layer through which every command reaches its cluster.
//!
//! A [`ClusterHandle`] checks that the nodes are one cluster, remembers which of them hang, and
//! chooses the node for each request. Start here, at `ask_any`; `node.rs` tracks each node.
//!
//! An `Operator` is the HTTP client for one node. Its error is `Silent` if no usable response came,
//! and `Refused` if the node rejected the request. A *pin* is the cluster ID that all nodes must
//! report, which the first response sets.

pub(crate) mod certificates;
mod identity;
mod listener;
pub(crate) mod members;
pub(crate) mod metrics;
mod node;
mod release;
pub(crate) mod routes;
pub(crate) mod server;
mod status;
mod status_from_metrics;

use std::cell::{Cell, OnceCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use client::{ClusterPin, Connection, Endpoint, Operator, OperatorError};
use futures::future::join_all;
use serde_json::Value;
use tokio::time::{Instant, sleep};

pub(crate) use self::identity::{cluster_id_at, etcd_id};
pub(crate) use self::node::Node;
pub use self::release::check_release;
pub(crate) use self::status::read_status;
use crate::error::ControlError;
use crate::error::login::is_denied;

pub(crate) const RETRY_AFTER: Duration = Duration::from_millis(100);
/// The timeout of one attempt in `ClusterHandle::request`, and the default of `Timeouts::request`.
/// It is longer than a node spends on any one request.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a node may send no data before a transfer of keys fails.
pub(crate) const STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// The code of [`OperatorError::Refused`] for a node that a command must not use: it belongs to
/// another cluster, or its release is too old.
const OTHER_CLUSTER: &str = "OtherCluster";

#[derive(Clone, Copy)]
pub struct Timeouts {
    /// How long the initial check of the cluster ID, and similar quick queries, wait for a node. It
    /// is also passed to `Node::observe`, which sets no timeout: it only uses `dial` to distinguish
    /// a hang from a quick failure.
    pub dial: Duration,
    /// How long a request is retried, over all nodes.
    pub request: Duration,
}

impl Default for Timeouts {
    fn default() -> Timeouts {
        Timeouts { dial: Duration::from_secs(3), request: REQUEST_TIMEOUT }
    }
}

impl Timeouts {
    /// Timeouts with a short `dial`, so that a hung node leaves most of `request` for the others.
    pub fn within(request: Duration) -> Timeouts {
        Timeouts { dial: Timeouts::default().dial.min(request / 10), request }
    }
}

/// The nodes to which one command sends requests. Clones share what is known about them.
#[derive(Clone)]
pub struct ClusterHandle {
    nodes: Rc<[Node]>,
    timeouts: Timeouts,
    /// The index of the node in use.
    current: Rc<Cell<usize>>,
    identity: Rc<Identity>,
    /// Whether [`Self::with_all_members`] looks for the members that were not named.
    discovers: bool,
}

#[derive(Default)]
struct Identity {
    /// The cluster ID that the first responding node reported. HTTP clients reject any other.
    pin: ClusterPin,
    /// Like `pin`, but also set by the gRPC check, for an etcd that reports its ID only there.
    any_pin: ClusterPin,
    id: OnceCell<String>,
    is_checked: Cell<bool>,
}

impl ClusterHandle {
    /// Creates a handle without sending a request.
    pub fn new(endpoints: &[Endpoint], timeouts: Timeouts) -> ClusterHandle {
        let nodes = endpoints.iter().map(|it| (it.name().to_owned(), Operator::new(it.url())));
        ClusterHandle::of(nodes).with_new_pin().with_timeouts(timeouts)
    }

    pub fn with_timeouts(self, timeouts: Timeouts) -> ClusterHandle {
        ClusterHandle { timeouts, ..self }
    }

    pub fn with_discovery(self, discovers: bool) -> ClusterHandle {
        ClusterHandle { discovers, ..self }
    }

    /// Creates a handle for the nodes at these URLs, without sending a request.
    pub fn at(urls: impl IntoIterator<Item = impl AsRef<str>>) -> ClusterHandle {
        let node = |url: &str| (url.to_owned(), Operator::new(url));
        ClusterHandle::of(urls.into_iter().map(|url| node(url.as_ref()))).with_new_pin()
    }

    /// Creates a handle for named nodes, which keep their own credentials and expected cluster ID.
    pub(crate) fn of(nodes: impl Iterator<Item = (String, Operator)>) -> ClusterHandle {
        ClusterHandle {
            nodes: nodes.map(|(name, operator)| Node::new(name, operator)).collect(),
            timeouts: Timeouts::default(),
            current: Rc::default(),
            identity: Rc::default(),
            discovers: true,
        }
    }

    pub async fn checked(self) -> Result<ClusterHandle, ControlError> {
        self.check().await.map_err(ControlError::Refused)?;
        Ok(self)
    }

    /// Returns the same nodes without the pinned cluster ID, so they may belong to a new cluster.
    pub(crate) fn with_new_pin(&self) -> ClusterHandle {
        let identity = Rc::<Identity>::default();
        let nodes = self.nodes.iter().map(|node| node.with_pin(&identity.pin)).collect();
        ClusterHandle { nodes, identity, ..self.clone() }
    }

    /// Returns a handle for only the nodes with these indices.
    pub(crate) fn only(&self, indices: &[usize]) -> ClusterHandle {
        let nodes = indices.iter().map(|index| self.nodes[*index].clone()).collect();
        ClusterHandle { nodes, current: Rc::default(), ..self.clone() }
    }

    pub(crate) fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    pub fn urls(&self) -> Vec<&str> {
        self.nodes.iter().map(|node| node.url()).collect()
    }

    pub(crate) fn timeouts(&self) -> Timeouts {
        self.timeouts
    }

    /// The index of the node to use.
    pub(crate) fn current(&self) -> usize {
        self.order_from(self.current.get())[0]
    }

    /// Fails if the responding nodes belong to different clusters, or if one's release is too old.
    /// After a success, it is a no-op.
    pub async fn check(&self) -> Result<(), String> {
        if self.is_checked() {
            return Ok(());
        }
        let timeout = self.timeouts.dial;
        let results = self.ask_all(async |node| self.identify(node, timeout, true).await).await;
        if let Some(mismatch) = results.iter().find_map(|it| mismatch_in(it.as_ref().err()?)) {
            return Err(mismatch.to_owned());
        }
        self.current.set(results.iter().position(Result::is_ok).unwrap_or(0));
        self.identity.is_checked.set(true);
        Ok(())
    }

    pub(crate) fn is_checked(&self) -> bool {
        self.nodes.len() < 2 || self.identity.is_checked.get()
    }

    /// Returns the cluster's ID, or `None` if no node reports it within the dial timeout.
    pub async fn id(&self) -> Option<String> {
        let (began, timeout) = (Instant::now(), self.probe_timeout());
        while self.identity.id.get().is_none() && began.elapsed() < self.timeouts.dial {
            self.ask_all(async |node| self.identify(node, timeout, true).await).await;
            if self.identity.id.get().is_none() {
                sleep(RETRY_AFTER).await;
            }
        }
        self.identity.id.get().cloned()
    }

    /// Fails if the node reports another cluster ID than the pin, or an unsupported release. With
    /// `asks_etcd`, a node that reports no ID over HTTP is asked over gRPC.
    async fn identify(
        &self,
        node: &Node,
        timeout: Duration,
        asks_etcd: bool,
    ) -> Result<(), OperatorError> {
        let url = node.url();
        let mismatch = |message| {
            let (url, code) = (url.to_owned(), OTHER_CLUSTER.to_owned());
            OperatorError::Refused { url, status: 409, code, message }
        };
        let (id, version) = node.identify(timeout).await?;
        check_release(url, &version).map_err(mismatch)?;
        let id = match id {
            None if asks_etcd => etcd_id(node, timeout).await,
            id => id,
        };
        if let Some(id) = id {
            self.identity.any_pin.check(url, &id).map_err(mismatch)?;
            self.identity.id.get_or_init(|| id);
        }
        node.confirm();
        Ok(())
    }

    /// Checks that a node belongs to the cluster, unless that was confirmed very recently.
    pub(crate) async fn verify(&self, index: usize) -> Result<(), OperatorError> {
        let node = &self.nodes[index];
        if node.is_confirmed() {
            return Ok(());
        }
        let identified = self.identify(node, self.probe_timeout(), self.nodes.len() > 1);
        node.observe(self.timeouts.dial, identified).await
    }

    /// The timeout for checking one node in `verify` and `id`: its share of the request timeout,
    /// but at least `dial`, so that a slow node is usable.
    fn probe_timeout(&self) -> Duration {
        self.share_of(self.timeouts.request).max(self.timeouts.dial)
    }

    /// How much of `timeout` one node may take, so that up to three nodes get a turn.
    pub(crate) fn share_of(&self, timeout: Duration) -> Duration {
        timeout / self.nodes.len().clamp(1, 3) as u32
    }

    /// Returns the node's last error if it should be skipped: it hangs, and another node responds.
    fn reason_to_skip(&self, node: &Node) -> Option<OperatorError> {
        node.hang().filter(|_| self.nodes.iter().any(Node::has_responded))
    }

    /// The indices of all nodes, starting at `first` and wrapping around. Hung nodes come last.
    fn order_from(&self, first: usize) -> Vec<usize> {
        let count = self.nodes.len();
        let mut order = Vec::from_iter((first..first + count).map(|index| index % count));
        order.sort_by_key(|index| self.reason_to_skip(&self.nodes[*index]).is_some());
        order
    }

    /// Pauses, and returns the index of the node to use instead of the one that has failed.
    pub(crate) async fn fail_over(&self, failed: usize) -> usize {
        self.nodes[failed].doubt();
        sleep(RETRY_AFTER).await;
        self.current.set(self.order_from(failed + 1)[0]);
        self.current.get()
    }

    /// Queries all nodes concurrently. A skipped node yields its previous error.
    pub(crate) async fn ask_all<T>(
        &self,
        ask: impl AsyncFn(&Node) -> Result<T, OperatorError>,
    ) -> Vec<Result<T, OperatorError>> {
        join_all(self.nodes.iter().map(async |node| match self.reason_to_skip(node) {
            Some(error) => Err(error),
            None => node.observe(self.timeouts.dial, ask(node)).await,
        }))
        .await
    }

    /// Tries the nodes in turn while errors are retryable (`may_pass`), until the time `within` is
    /// up and every node was tried. A hung node is tried only as a last resort.
    pub(crate) async fn ask_any<T>(
        &self,
        within: Duration,
        may_pass: impl Fn(&OperatorError) -> bool,
        mut ask: impl AsyncFnMut(&Node) -> Result<T, OperatorError>,
    ) -> Result<T, OperatorError> {
        if self.nodes.is_empty() {
            return Err(OperatorError::Silent {
                url: "no node".into(),
                why: "none was given".into(),
            });
        }
        let (began, mut index, mut last_sent) = (Instant::now(), self.current(), None);
        let mut untried = BTreeSet::from_iter(0..self.nodes.len());
        loop {
            let node = &self.nodes[index];
            self.current.set(index);
            let error = match self.verify(index).await {
                Ok(()) => match node.observe(self.timeouts.dial, ask(node)).await {
                    Ok(response) => {
                        node.confirm();
                        return Ok(response);
                    }
                    Err(error) if may_pass(&error) => last_sent.insert(error).clone(),
                    Err(error) => return Err(error),
                },
                Err(error) if mismatch_in(&error).is_some() => return Err(error),
                // The error of the last request sent is more useful than a connection failure.
                Err(error) => last_sent.clone().unwrap_or(error),
            };
            untried.remove(&index);
            index = self.fail_over(index).await;
            if began.elapsed() >= within {
                // The time is up, but each untried node gets one attempt. A denied login is no
                // reason to wait for a hung node.
                let is_worth_trying = |index: &usize| {
                    let is_skipped = self.reason_to_skip(&self.nodes[*index]).is_some();
                    untried.contains(index) && !(is_skipped && is_denied(&error))
                };
                let Some(next) = self.order_from(index).into_iter().find(is_worth_trying) else {
                    return Err(error);
                };
                index = next;
            }
        }
    }

    /// Sends a request that is safe to repeat: a POST if it has a body, and a GET otherwise. If it
    /// fails and any attempt of a POST may have taken effect, the error says so, even if a later
    /// attempt was rejected.
    pub(crate) async fn request(
        &self,
        path: &str,
        body: Option<Value>,
    ) -> Result<Value, OperatorError> {
        let mut unknown = None;
        let send = async |node: &Node| {
            let Some(body) = &body else { return node.get(path, REQUEST_TIMEOUT).await };
            node.post(path, body, REQUEST_TIMEOUT).await.inspect_err(|error| {
                if is_unknown(error) {
                    let why = format!("{error}; the outcome is unknown, run the command again");
                    unknown = Some(OperatorError::Silent { url: node.name().into(), why });
                }
            })
        };
        let response = self.ask_any(self.timeouts.request, may_pass, send).await;
        response.map_err(|error| unknown.unwrap_or(error))
    }

    /// Sends a request with [`Self::request`], and treats a conflict (409) as a permanent error.
    pub(crate) async fn ask(&self, path: &str, body: Option<Value>) -> Result<Value, ControlError> {
        self.request(path, body).await.map_err(|error| match error {
            OperatorError::Refused { status: 409, message, .. } => ControlError::Refused(message),
            error => error.into(),
        })
    }

    /// Opens a v2 connection. `number` selects the node that it tries first.
    pub(crate) fn connect(&self, number: usize, request_timeout: Duration) -> Connection {
        let order = self.order_from(self.current.get() + number);
        let mut urls = order.into_iter().map(|index| self.nodes[index].url());
        let first = Connection::new(urls.next().expect("there is a node"), request_timeout);
        urls.fold(first, |connection, url| connection.with_other(url).with_pin(self.pin()))
    }

    pub(crate) fn pin(&self) -> &ClusterPin {
        &self.identity.pin
    }
}

/// The message of an error that says that a node belongs to another cluster, or is too old.
pub(crate) fn mismatch_in(error: &OperatorError) -> Option<&str> {
    match error {
        OperatorError::Refused { code, message, .. } if code == OTHER_CLUSTER => Some(message),
        OperatorError::Refused { .. } | OperatorError::Silent { .. } => None,
    }
}

/// Whether an error is retryable: another node, or the same one later, may succeed.
pub(crate) fn may_pass(error: &OperatorError) -> bool {
    is_unknown(error) || matches!(error, OperatorError::Refused { status: 408 | 429 | 503, .. })
}

/// Whether a request that was sent may have taken effect.
pub(crate) fn is_unknown(error: &OperatorError) -> bool {
    matches!(error, OperatorError::Silent { .. } | OperatorError::Refused { status: 504, .. })
}
