//! `Deployment`: the configuration of one node, as in its JSON deployment file.
//!
//! A node runs *actors*: a CASPaxos acceptor or proposer, a Raft replica, or a load generator. It
//! has separate listeners for clients, for peers and for administration. *Chaos* is fault
//! injection, for tests and demos.

pub(crate) mod actors;
pub(crate) mod auto_compaction;
pub(crate) mod chaos;
mod defaults;
pub(crate) mod garbage_collection;
pub(crate) mod listen;
pub(crate) mod memory_budget;
pub(crate) mod names;
pub(crate) mod raft;
pub(crate) mod redis_order;
pub(crate) mod reported_version;
pub(crate) mod threads;
pub(crate) mod validation;

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::num::NonZeroU64;
use std::path::{Path, PathBuf};
use std::time::Duration;

use actors::{Actors, ProposerActor};
use caspaxos::Configuration;
use chaos::ChaosAccess;
use defaults::is_default;
use listen::Listen;
use memory_budget::MemoryBudget;
use os::address::HttpUrl;
use redis_order::RedisOrder;
use serde::{Deserialize, Serialize};
use threads::Threads;

use super::address;

/// The cluster name for files that specify none.
pub(super) const ORIGINAL_CLUSTER: &str = "gryadka";
/// The cluster name of every member of `raftkvd`, a Raft server that is configured by flags.
pub(super) const RAFTKV_CLUSTER: &str = "raftkv";

/// The configuration of one node: its name, listeners, peers and actors.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object that describes a node")]
pub struct Deployment {
    /// The cluster's name. Nodes with a different cluster name are rejected.
    #[serde(deserialize_with = "names::name")]
    pub cluster: String,
    /// This node's name.
    #[serde(deserialize_with = "names::name")]
    pub node: String,
    /// The node's data directory (default: `data/<node>`). A relative path is resolved against the
    /// working directory.
    #[serde(default)]
    pub data_dir: PathBuf,
    /// Where the node listens.
    #[serde(default, skip_serializing_if = "Listen::is_nowhere")]
    pub listen: Listen,
    /// The host name or address at which others reach the listeners (default: each listener's
    /// address).
    #[serde(default, deserialize_with = "address::optional_host")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// The node's certificates. If they are set, its listeners accept only TLS.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls: Option<TlsFiles>,
    /// The file of the users who may use the client and admin listeners. Without it, anyone may.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub users: Option<PathBuf>,
    /// Whether listeners that other machines can reach may lack authentication.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub insecure: bool,
    /// The peer listeners of the other nodes, by node.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub peers: BTreeMap<String, HttpUrl>,
    /// The client URL of each proposer's node, including this one, by node name. Clients get this
    /// list when they ask for the cluster's machines.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub clients: BTreeMap<String, HttpUrl>,
    /// Which callers may drop the node's connections and kill it, through its admin listener.
    #[serde(default)]
    pub chaos: ChaosAccess,
    /// The nodes into which the dashboard can inject network faults, in the order of the connection
    /// matrix. Empty if that is not allowed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub chaos_nodes: Vec<ChaosNode>,
    /// Client requests that take longer than this are logged (default: 500 ms).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub slow_ms: Option<NonZeroU64>,
    /// Which actor serves the client listener. Required if there is both a proposer and a replica.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub serves: Option<Serving>,
    /// What the node runs; at least one actor.
    pub actors: Actors,
    /// The memory for requests, responses and events (default: derived from the total memory).
    #[serde(rename = "memory_budget_mib", skip_serializing_if = "Option::is_none")]
    pub memory_budget: Option<MemoryBudget>,
    /// How many threads serve clients (default: derived from the number of cores).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub threads: Option<Threads>,
    /// Whether stores that are corrupt, missing or stale are replaced without an operator. The
    /// process may then start itself again, with the same arguments.
    #[serde(default = "on", skip_serializing_if = "is_on")]
    pub self_repair: bool,
    /// Which commands of a Redis connection keep their order.
    #[serde(default, skip_serializing_if = "is_default")]
    pub redis_order: RedisOrder,
    /// Whether a new cluster rejects clients until it is restored. Only the command line sets it.
    #[serde(skip)]
    pub await_restore: bool,
}

pub(super) fn on() -> bool {
    true
}

fn is_on(setting: &bool) -> bool {
    *setting
}

/// The paths of a node's TLS files, in PEM format.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with cert, key and ca")]
pub struct TlsFiles {
    /// The node's certificate, followed by any intermediate certificates.
    pub cert: PathBuf,
    /// The node's private key.
    pub key: PathBuf,
    /// The certificate of the CA that signs all node and user certificates of the cluster.
    pub ca: PathBuf,
}

impl Deployment {
    /// Whether the cluster has a default name, which other clusters are then likely to share.
    pub fn has_default_name(&self) -> bool {
        [ORIGINAL_CLUSTER, RAFTKV_CLUSTER].contains(&self.cluster.as_str())
    }

    /// Creates a deployment without listeners or actors.
    pub fn new(cluster: &str, node: &str) -> Deployment {
        Deployment {
            cluster: cluster.to_owned(),
            node: node.to_owned(),
            data_dir: PathBuf::new(),
            listen: Listen::default(),
            host: None,
            tls: None,
            users: None,
            insecure: false,
            peers: BTreeMap::new(),
            clients: BTreeMap::new(),
            chaos: ChaosAccess::default(),
            chaos_nodes: Vec::new(),
            slow_ms: None,
            serves: None,
            actors: Actors::default(),
            memory_budget: None,
            threads: None,
            self_repair: true,
            redis_order: RedisOrder::default(),
            await_restore: false,
        }
    }

    /// The latency above which a request is logged.
    pub fn slow(&self) -> Duration {
        Duration::from_millis(self.slow_ms.map_or(500, NonZeroU64::get))
    }
}

/// The addresses of a node that permits fault injection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with name, peer and admin")]
pub struct ChaosNode {
    /// The node's name.
    #[serde(deserialize_with = "names::name")]
    pub name: String,
    /// The URL of the node's peer listener, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peer: Option<String>,
    /// The URL of the node's admin listener, which accepts fault injection requests.
    pub admin: HttpUrl,
}

/// The actors that can serve a client listener.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Serving {
    /// The CASPaxos proposer serves the clients.
    Proposer,
    /// The Raft replica serves the clients.
    Raft,
}

impl Deployment {
    /// Fills in the defaults that depend on other fields.
    pub(super) fn fill_in(&mut self) {
        if self.data_dir.as_os_str().is_empty() {
            self.data_dir = Path::new("data").join(&self.node);
        }
        let own_peer_url = self.listen.peer.and_then(|peer| self.url_of(peer));
        let Some(raft) = &mut self.actors.raft else { return };
        if raft.join
            && let Some(peer) = own_peer_url
        {
            raft.members.entry(raft.id).or_insert(peer);
        }
    }

    /// The actor that serves the client listener, or `None` without a proposer and a Raft replica.
    pub fn serving(&self) -> Option<Serving> {
        match (&self.actors.proposer, &self.actors.raft) {
            (Some(_), Some(_)) => self.serves,
            (Some(_), None) => Some(Serving::Proposer),
            (None, Some(_)) => Some(Serving::Raft),
            (None, None) => None,
        }
    }

    /// The node's client URL, or `None` if it serves no clients.
    ///
    /// If the listener is bound to every interface (0.0.0.0), the URL has the host at which peers
    /// reach this node, or else the loopback address.
    pub fn client_url(&self) -> Option<HttpUrl> {
        self.serving()?;
        self.reached_at(self.listen.client?)
    }

    /// The client URLs of the cluster's nodes, or only this node's URL if the file lists none.
    pub fn machines(&self) -> BTreeMap<String, HttpUrl> {
        match self.clients.is_empty() {
            true => self.client_url().map(|url| (self.node.clone(), url)).into_iter().collect(),
            false => self.clients.clone(),
        }
    }

    /// The URL of the admin listener, derived in the same way as `client_url`.
    pub fn admin_url(&self) -> Option<HttpUrl> {
        self.serving()?;
        self.reached_at(self.listen.admin?)
    }

    /// The URL at which the other nodes reach this one.
    pub fn peer_url(&self) -> Option<HttpUrl> {
        match &self.actors.raft {
            Some(raft) => Some(raft.peer_url().clone()),
            None => self.reached_at(self.listen.peer?),
        }
    }

    /// The URL of a listener. `None` if it listens on every interface and `host` is not set.
    pub(super) fn url_of(&self, listener: SocketAddr) -> Option<HttpUrl> {
        let address = Some(listener.ip()).filter(|ip| !ip.is_unspecified());
        let host = self.host.clone().or_else(|| Some(address?.to_string()))?;
        Some(HttpUrl::new(self.tls.is_some(), host, listener.port()))
    }

    /// Like `url_of`, but for a listener on every interface it falls back on the host at which
    /// peers reach this node, and then on the loopback address.
    fn reached_at(&self, listener: SocketAddr) -> Option<HttpUrl> {
        if let Some(url) = self.url_of(listener) {
            return Some(url);
        }
        if let Some(raft) = &self.actors.raft {
            return Some(raft.peer_url().with_port(listener.port()));
        }
        let named = self.listen.peer.map(|peer| peer.ip()).filter(|ip| !ip.is_unspecified());
        let loopback = match listener.ip() {
            IpAddr::V4(_) => IpAddr::V4(Ipv4Addr::LOCALHOST),
            IpAddr::V6(_) => IpAddr::V6(Ipv6Addr::LOCALHOST),
        };
        let host = named.unwrap_or(loopback).to_string();
        Some(HttpUrl::new(self.tls.is_some(), host, listener.port()))
    }

    /// The proposer's configuration; `None` on a node without a proposer.
    pub fn configuration(&self) -> Option<Configuration> {
        self.actors.proposer.as_ref().map(ProposerActor::configuration)
    }
}
