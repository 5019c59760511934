//! Tracks the other nodes that serve Redis clients. Each node poses as a Redis Sentinel, so that
//! clients can find the other nodes and fail over to them.
//!
//! A node polls the others' `GET /version` to learn where they serve Redis. While clients subscribe
//! to its Sentinel announcements, it also checks the others' health, and announces itself as the
//! new master in place of one that is down.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use client::{Bounds, http_client_to, tls_generation};
use identity::ClusterId;
use net::dns::Responder;
use net::tcp::destination::Destination;
use os::address::HttpUrl;
use os::spawn_background;
use serde::Deserialize;
use tokio::sync::{Notify, broadcast, watch};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::frontend::ClientState;

/// How often a peer is polled while this node has subscribers, or until the peer first responds.
const INTERVAL: Duration = Duration::from_millis(500);
const IDLE_INTERVAL: Duration = Duration::from_secs(10);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// A node is down after this many failed checks in a row.
const MAX_FAILURES: u32 = 2;
/// How long a client waits for nodes that have never responded.
const LIST_TIMEOUT: Duration = Duration::from_millis(100);
const MAX_UNREAD_ANNOUNCEMENTS: usize = 16;

/// Where a node serves Redis clients.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Address {
    pub host: String,
    pub port: u16,
}

#[derive(Clone)]
pub(super) enum Announcement {
    /// This node has lost its quorum.
    SelfDown,
    /// The node at this address is down, and this node is serving.
    PeerDown(Address),
}

pub(super) struct Peers {
    /// How many other nodes there are.
    count: AtomicUsize,
    /// The nodes that have responded, by name. Some have no Redis listener.
    known: watch::Sender<BTreeMap<String, Option<Address>>>,
    ask_now: Notify,
    announcements: broadcast::Sender<Announcement>,
}

#[derive(Deserialize)]
struct Version {
    node: String,
    #[serde(rename = "clusterId")]
    cluster_id: Option<ClusterId>,
    redis: Option<SocketAddr>,
}

impl Peers {
    /// Starts polling the other nodes on the caller's event loop.
    pub fn start(state: &ClientState) -> Arc<Peers> {
        let peers = Arc::new(Peers {
            count: AtomicUsize::new(0),
            known: watch::Sender::default(),
            ask_now: Notify::new(),
            announcements: broadcast::Sender::new(MAX_UNREAD_ANNOUNCEMENTS),
        });
        spawn_background(peers.clone().follow_list(state.clone()));
        let (announcements, quorum) = (peers.announcements.clone(), state.service.quorum.clone());
        spawn_background(async move {
            loop {
                quorum.lost().await;
                let _ = announcements.send(Announcement::SelfDown);
            }
        });
        peers
    }

    /// Lists the other nodes, after waiting briefly for any that have never responded.
    pub async fn list(&self) -> Vec<(String, Address)> {
        let mut known = self.known.subscribe();
        let count = self.count.load(Relaxed);
        if known.borrow().len() < count {
            self.ask_now.notify_waiters();
            let _ = timeout(LIST_TIMEOUT, known.wait_for(|it| it.len() >= count)).await;
        }
        self.known()
    }

    /// Lists the known nodes, including those that are down, so that clients do not forget them.
    pub fn known(&self) -> Vec<(String, Address)> {
        let known = self.known.borrow();
        known.iter().filter_map(|(name, address)| Some((name.clone(), address.clone()?))).collect()
    }

    pub fn subscribe(&self) -> broadcast::Receiver<Announcement> {
        if !self.has_subscribers() {
            self.ask_now.notify_waiters();
        }
        self.announcements.subscribe()
    }

    fn has_subscribers(&self) -> bool {
        self.announcements.receiver_count() > 0
    }

    /// Polls each node for as long as the node list has it.
    async fn follow_list(self: Arc<Self>, mut state: ClientState) {
        let mut tasks = BTreeMap::<(String, HttpUrl), JoinHandle<()>>::new();
        loop {
            let mut others = state.nodes.borrow_and_update().client_urls.clone();
            others.remove(&state.node);
            self.count.store(others.len(), Relaxed);
            let outdated = tasks.extract_if(.., |(name, url), _| others.get(name) != Some(url));
            for ((name, _), task) in outdated {
                task.abort();
                self.known.send_modify(|known| drop(known.remove(&name)));
            }
            for node in others {
                tasks.entry(node).or_insert_with_key(|(name, url)| {
                    spawn_background(self.clone().follow(name.clone(), url.clone(), state.clone()))
                });
            }
            if state.nodes.changed().await.is_err() {
                return;
            }
        }
    }

    /// Polls one node forever. Records its address, and announces each of its outages once.
    async fn follow(self: Arc<Self>, name: String, url: HttpUrl, state: ClientState) {
        let ClientState { service, cluster_id, .. } = state;
        let destination = Destination::default();
        let mut generation = tls_generation();
        let mut client = new_client(&destination);
        let mut failures = 0;
        let mut is_announced = false;
        loop {
            // The certificates have been reloaded, so reconnect with the new ones.
            if generation != tls_generation() {
                generation = tls_generation();
                client = new_client(&destination);
            }
            // A node of another cluster may have taken over both the address and the name.
            let version = fetch_version(&client, &url).await;
            let version = version.filter(|it| it.node == name && it.cluster_id == cluster_id.get());
            if let Some(version) = &version {
                destination.report(Responder::Expected);
                let address = version.redis.map(|listener| reachable(listener, url.host()));
                self.known.send_modify(|known| drop(known.insert(name.clone(), address)));
            }
            let entry = self.known.borrow().get(&name).cloned();
            let has_ever_responded = entry.is_some();
            if self.has_subscribers()
                && let Some(address) = entry.flatten()
            {
                if version.is_some() && is_healthy(&client, &url).await {
                    failures = 0;
                    is_announced = false;
                } else {
                    failures = MAX_FAILURES.min(failures + 1);
                }
                // This node offers itself as the replacement only if it has a quorum.
                if failures == MAX_FAILURES && !is_announced && service.confirm_registers().await {
                    is_announced = self.announcements.send(Announcement::PeerDown(address)).is_ok();
                }
            }
            if version.is_none() {
                // Reconnect, because the node's DNS name may have another address by now.
                destination.report(Responder::Unknown);
                client = new_client(&destination);
            }
            let is_idle = has_ever_responded && !self.has_subscribers();
            let interval = if is_idle { IDLE_INTERVAL } else { INTERVAL };
            let _ = timeout(interval, self.ask_now.notified()).await;
        }
    }
}

async fn fetch_version(client: &awc::Client, url: &HttpUrl) -> Option<Version> {
    let fetch = async { client.get(format!("{url}/version")).send().await.ok()?.json().await.ok() };
    timeout(REQUEST_TIMEOUT, fetch).await.ok()?
}

/// A node that is out of space counts as healthy, because it still serves reads and releases locks.
async fn is_healthy(client: &awc::Client, url: &HttpUrl) -> bool {
    let request = client.get(format!("{url}/health?exclude=NOSPACE")).send();
    matches!(timeout(REQUEST_TIMEOUT, request).await, Ok(Ok(it)) if it.status().is_success())
}

fn new_client(destination: &Destination) -> awc::Client {
    let (connect, handshake) = (REQUEST_TIMEOUT, REQUEST_TIMEOUT);
    let bounds = Bounds { connections: 1, connect, handshake, idle: 2 * IDLE_INTERVAL };
    http_client_to(destination, bounds)
}

/// Prefers the node's advertised name, which its certificate has, to the listener's own address.
fn reachable(listener: SocketAddr, advertised: &str) -> Address {
    let advertised = advertised.trim_matches(['[', ']']);
    let is_name = advertised.parse::<IpAddr>().is_err();
    let host = match listener.ip() {
        ip if ip.is_unspecified() || (is_name && !ip.is_loopback()) => advertised.to_owned(),
        ip => ip.to_string(),
    };
    Address { host, port: listener.port() }
}
