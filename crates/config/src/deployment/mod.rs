//! Deployment files: what one node runs, and where.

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
use std::num::{NonZeroU32, NonZeroU64};
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

use caspaxos::{AcceptorId, Configuration, Epoch, ProposerId};
use chaos::ChaosAccess;
use defaults::is_default;
use garbage_collection::CollectionSettings;
use listen::Listen;
use memory_budget::MemoryBudget;
use os::address::HttpUrl;
use raft::RaftActor;
use redis_order::RedisOrder;
use serde::{Deserialize, Serialize};
use threads::Threads;

use super::address;
use super::address::{Host, Port, RedisAddress};

/// The cluster name for files that specify none.
pub(super) const ORIGINAL_CLUSTER: &str = "gryadka";
/// The cluster that all members of `raftkvd` belong to.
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

/// The actors of a node, at most one of each kind.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with acceptor, proposer, raft or load")]
pub struct Actors {
    /// An acceptor that keeps its registers on this node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub acceptor: Option<AcceptorActor>,
    /// A proposer, which can serve the client listener.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proposer: Option<ProposerActor>,
    /// A raft replica, which can serve the client listener.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub raft: Option<RaftActor>,
    /// A load generator, a client of other nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub load: Option<LoadActor>,
}

/// An acceptor that lives on this node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with id and storage")]
pub struct AcceptorActor {
    /// The ID by which proposers refer to this acceptor.
    #[serde(deserialize_with = "names::acceptor_id")]
    pub id: AcceptorId,
    /// Where it keeps its registers.
    pub storage: LocalStorage,
}

/// Where an acceptor on a node keeps its registers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase", try_from = "Storage")]
pub enum LocalStorage {
    /// In the embedded store, under the node's data directory.
    Embedded {},
}

impl TryFrom<Storage> for LocalStorage {
    type Error = String;

    fn try_from(storage: Storage) -> Result<Self, String> {
        match storage {
            Storage::Embedded => Ok(LocalStorage::Embedded {}),
            Storage::Redis(address) => Err(format!(
                "{address} is a Redis server; a node's own acceptor is {{\"embedded\": {{}}}}, \
                 and one in Redis is listed in actors.proposer.acceptors"
            )),
        }
    }
}

/// A `storage` field, in any of its forms.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "StorageFields")]
pub(super) enum Storage {
    Embedded,
    Redis(RedisAddress),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "{\"embedded\": {}} or an object with host and port")]
struct StorageFields {
    embedded: Option<NoFields>,
    host: Option<Host>,
    port: Option<Port>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "{}")]
struct NoFields {}

impl TryFrom<StorageFields> for Storage {
    type Error = &'static str;

    fn try_from(fields: StorageFields) -> Result<Self, &'static str> {
        match (fields.embedded, fields.host, fields.port) {
            (Some(NoFields {}), None, None) => Ok(Storage::Embedded),
            (None, Some(Host(host)), Some(Port(port))) => {
                Ok(Storage::Redis(RedisAddress { host, port }))
            }
            _ => Err("a storage is either {\"embedded\": {}} or has both host and port"),
        }
    }
}

/// A proposer and its acceptors.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with id, acceptors and quorum")]
pub struct ProposerActor {
    /// The proposer's ID, which its ballots carry. It must be unique in the cluster.
    #[serde(deserialize_with = "names::proposer_id")]
    pub id: ProposerId,
    /// The initial acceptors, which apply until the cluster's configuration is changed.
    pub acceptors: Vec<AcceptorRef>,
    /// How many acceptors must agree in each phase.
    pub quorum: QuorumSizes,
    /// The number of event loops that share the keys, 1 to 16 (default: 1). More loops raise
    /// throughput if cores are idle.
    #[serde(default = "one", skip_serializing_if = "is_one")]
    pub shards: NonZeroU32,
    /// How the proposer garbage-collects deleted keys.
    #[serde(default, skip_serializing_if = "is_default")]
    pub collection: CollectionSettings,
}

fn is_one(number: &NonZeroU32) -> bool {
    *number == NonZeroU32::MIN
}

impl ProposerActor {
    /// The maximum number of event loops.
    pub(super) const MOST_SHARDS: u32 = 16;

    /// The configuration that the cluster starts with: both phases ask the
    /// same acceptors, `read` of them must promise and `write` must accept.
    pub fn configuration(&self) -> Configuration {
        let ids: Vec<AcceptorId> = self.acceptors.iter().map(|each| each.id.clone()).collect();
        Configuration::uniform(Epoch::FOUNDING, &ids, self.quorum.read, self.quorum.write)
    }
}

/// How many acceptors must agree in each phase.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with read and write")]
pub struct QuorumSizes {
    /// The promises needed to learn a value (the prepare phase).
    pub read: usize,
    /// The accepts needed to decide a value (the accept phase).
    pub write: usize,
}

/// An acceptor as a proposer sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "AcceptorRefFields")]
pub struct AcceptorRef {
    /// The acceptor's ID.
    pub id: AcceptorId,
    /// The node or Redis server that holds the acceptor's data.
    #[serde(flatten)]
    pub place: AcceptorLocation,
}

/// How a proposer reaches an acceptor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum AcceptorLocation {
    /// The acceptor is embedded in a node: this one, or a peer.
    Node {
        /// The node's name.
        node: String,
    },
    /// The acceptor's state is in a Redis server, which this node accesses directly.
    Redis {
        /// Where the server listens.
        storage: RedisAddress,
        /// Whether the server may lose data. If not, its persistence settings are checked.
        #[serde(rename = "isTransient")]
        is_transient: bool,
    },
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with id and either node or storage")]
struct AcceptorRefFields {
    #[serde(deserialize_with = "names::acceptor_id")]
    id: AcceptorId,
    node: Option<String>,
    storage: Option<RedisAddress>,
    #[serde(rename = "isTransient")]
    is_transient: Option<bool>,
}

impl TryFrom<AcceptorRefFields> for AcceptorRef {
    type Error = String;

    fn try_from(fields: AcceptorRefFields) -> Result<Self, String> {
        let AcceptorRefFields { id, node, storage, is_transient } = fields;
        let place = match (node, storage, is_transient) {
            (Some(node), None, None) => AcceptorLocation::Node { node },
            (None, Some(storage), is_transient) => {
                AcceptorLocation::Redis { storage, is_transient: is_transient.unwrap_or(false) }
            }
            (Some(_), None, Some(_)) => {
                return Err(format!(
                    "acceptor {id} is embedded, and isTransient is only for one in Redis; \
                     remove isTransient"
                ));
            }
            (Some(_), Some(_), _) | (None, None, _) => {
                return Err(format!(
                    "acceptor {id} needs exactly one of node (embedded there) and storage (Redis)"
                ));
            }
        };
        Ok(AcceptorRef { id, place })
    }
}

/// A load generator.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with endpoints")]
pub struct LoadActor {
    /// The client listeners it uses, by node.
    pub endpoints: BTreeMap<String, HttpUrl>,
    /// Its output format.
    #[serde(default)]
    pub format: LoadFormat,
    /// The number of connections to each endpoint (default: 1).
    #[serde(default = "one")]
    pub connections: NonZeroU32,
    /// How long it runs before it exits (default: forever).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub duration_seconds: Option<NonZeroU64>,
}

pub(super) fn one() -> NonZeroU32 {
    NonZeroU32::MIN
}

/// The line that a load generator prints each second. This also selects its workload: `Counters`
/// has clients race for shared counters, and the others use increments.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LoadFormat {
    /// Successes of the cluster, then of each node.
    #[default]
    Totals,
    /// Successes and errors of each node, with a legend and the time.
    Perseus,
    /// Read attempts, reads and writes of each client.
    Counters,
}

impl FromStr for LoadFormat {
    type Err = String;

    fn from_str(text: &str) -> Result<LoadFormat, String> {
        match text {
            "totals" => Ok(LoadFormat::Totals),
            "perseus" => Ok(LoadFormat::Perseus),
            "counters" => Ok(LoadFormat::Counters),
            _ => Err(format!("there is no format {text:?}; choose totals, perseus or counters")),
        }
    }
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
