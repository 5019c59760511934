//! The other nodes that serve Redis clients, as discovery presents them.
//!
//! A node asks their client listeners where they serve Redis. While it has subscribers, it also
//! checks their health, and offers itself in place of one that is down.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use requests::Service;
use resolver::Responder;
use serde::Deserialize;
use tokio::sync::{Notify, broadcast, watch};
use tokio::time::timeout;
use util::spawn_background;

use crate::client::{Bounds, Destination, http_client_to, tls_generation};
use crate::config::HttpUrl;

/// How often a node is asked while there are subscribers or it has never responded.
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
    count: usize,
    /// The nodes that have responded, by name. Some have no Redis listener.
    known: watch::Sender<BTreeMap<String, Option<Address>>>,
    ask_now: Notify,
    announcements: broadcast::Sender<Announcement>,
}

#[derive(Deserialize)]
struct Version {
    node: String,
    redis: Option<SocketAddr>,
}

impl Peers {
    /// Starts following these nodes on the caller's event loop.
    pub fn start(nodes: BTreeMap<String, HttpUrl>, service: &Service) -> Arc<Peers> {
        let peers = Arc::new(Peers {
            count: nodes.len(),
            known: watch::Sender::default(),
            ask_now: Notify::new(),
            announcements: broadcast::Sender::new(MAX_UNREAD_ANNOUNCEMENTS),
        });
        for (name, url) in nodes {
            spawn_background(peers.clone().follow(name, url, service.clone()));
        }
        let (announcements, quorum) = (peers.announcements.clone(), service.quorum.clone());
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
        if known.borrow().len() < self.count {
            self.ask_now.notify_waiters();
            let _ = timeout(LIST_TIMEOUT, known.wait_for(|it| it.len() == self.count)).await;
        }
        self.known()
    }

    /// Lists the known nodes, including those that are down, so that clients do not forget them.
    pub fn known(&self) -> Vec<(String, Address)> {
        let known = self.known.borrow();
        known.iter().filter_map(|(name, address)| Some((name.clone(), address.clone()?))).collect()
    }

    pub fn subscribe(&self) -> broadcast::Receiver<Announcement> {
        if self.announcements.receiver_count() == 0 {
            self.ask_now.notify_waiters();
        }
        self.announcements.subscribe()
    }

    async fn follow(self: Arc<Self>, name: String, url: HttpUrl, service: Service) {
        let destination = Destination::default();
        let (mut client, mut failures) = ((tls_generation(), new_client(&destination)), 0);
        let mut is_announced = false;
        loop {
            if client.0 != tls_generation() {
                client = (tls_generation(), new_client(&destination));
            }
            let get = |path| client.1.get(format!("{url}{path}")).send();
            let version = async { get("/version").await.ok()?.json::<Version>().await.ok() };
            let version = timeout(REQUEST_TIMEOUT, version).await.ok().flatten();
            let version = version.filter(|it| it.node == name);
            let has_responded = version.is_some();
            if let Some(Version { redis, .. }) = version {
                destination.report(Responder::Expected);
                let address = redis.map(|listener| reachable(listener, url.host()));
                self.known.send_modify(|known| drop(known.insert(name.clone(), address)));
            }
            let address = self.known.borrow().get(&name).cloned();
            let has_subscribers = || self.announcements.receiver_count() > 0;
            if let Some(Some(address)) = address.clone().filter(|_| has_subscribers()) {
                // A node that is out of space still serves reads, and releases locks.
                let health = async {
                    Some(get("/health?exclude=NOSPACE").await.ok()?.status().is_success())
                };
                if has_responded && timeout(REQUEST_TIMEOUT, health).await == Ok(Some(true)) {
                    (failures, is_announced) = (0, false);
                } else {
                    failures = MAX_FAILURES.min(failures + 1);
                }
                if failures == MAX_FAILURES && !is_announced && service.confirm_registers().await {
                    is_announced = self.announcements.send(Announcement::PeerDown(address)).is_ok();
                }
            }
            if !has_responded {
                // The node's name may have another address by now.
                destination.report(Responder::Unknown);
                client.1 = new_client(&destination);
            }
            let interval =
                if has_subscribers() || address.is_none() { INTERVAL } else { IDLE_INTERVAL };
            let _ = timeout(interval, self.ask_now.notified()).await;
        }
    }
}

fn new_client(destination: &Destination) -> awc::Client {
    let (connect, handshake) = (REQUEST_TIMEOUT, REQUEST_TIMEOUT);
    http_client_to(
        destination,
        Bounds { connections: 1, connect, handshake, idle: 2 * IDLE_INTERVAL },
    )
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
