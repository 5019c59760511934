//! The fields of a cluster file: the JSON that describes all nodes of a cluster and what runs on
//! them. `expand.rs` turns it into one configuration per node.
//!
//! The format extends the format of Gryadka JS, the upstream implementation, which lists only
//! CASPaxos `acceptors` and `proposers`. `replicas` are Raft members, and `loads` are load
//! generators.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::num::{NonZeroU32, NonZeroU64};
use std::path::PathBuf;

use indexmap::IndexMap;
use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::address::Port;
use crate::deployment::actors::{AcceptorLocation, LoadFormat, QuorumSizes, Storage, one};
use crate::deployment::chaos::ChaosAccess;
use crate::deployment::garbage_collection::CollectionSettings;
use crate::deployment::listen::Listen;
use crate::deployment::memory_budget::MemoryBudget;
use crate::deployment::names::RawProposerId;
use crate::deployment::raft::{RaftSettings, RaftSettingsFields};
use crate::deployment::redis_order::RedisOrder;
use crate::deployment::threads::Threads;
use crate::deployment::{Serving, names, on};
use crate::{address, gryadka_js};

/// A cluster file as it was parsed, before the consistency checks.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object that describes a cluster")]
pub(super) struct ClusterFile {
    #[serde(default = "unnamed", deserialize_with = "names::name")]
    pub cluster: String,
    /// The directory of the certificates. Like `users` and `insecure`, it applies to all nodes.
    #[serde(default)]
    pub tls: Option<TlsDirectory>,
    #[serde(default)]
    pub users: Option<PathBuf>,
    #[serde(default)]
    pub insecure: bool,
    #[serde(default)]
    pub nodes: IndexMap<String, NodeFields>,
    #[serde(default)]
    pub acceptors: BTreeMap<String, AcceptorFields>,
    #[serde(default)]
    pub proposers: BTreeMap<String, ProposerFields>,
    #[serde(default)]
    pub replicas: BTreeMap<String, ReplicaFields>,
    /// The default settings of all replicas.
    #[serde(default)]
    pub raft: RaftSettings,
    /// The garbage collection settings of all proposers.
    #[serde(default)]
    pub collection: CollectionSettings,
    #[serde(default)]
    pub loads: BTreeMap<String, LoadFields>,
    /// This and the next three fields are defaults for the nodes that do not set them.
    pub memory_budget_mib: Option<MemoryBudget>,
    pub threads: Option<Threads>,
    #[serde(default = "on")]
    pub self_repair: bool,
    #[serde(default)]
    pub redis_order: RedisOrder,
}

/// Where the certificates of all nodes are.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with directory")]
pub(super) struct TlsDirectory {
    pub directory: PathBuf,
}

fn unnamed() -> String {
    crate::deployment::ORIGINAL_CLUSTER.to_owned()
}

/// One entry of `nodes`. `Deployment` documents the fields.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default, expecting = "an object with listen, data_dir and chaos")]
pub(super) struct NodeFields {
    pub listen: Listen,
    #[serde(deserialize_with = "address::optional_host")]
    pub host: Option<String>,
    pub data_dir: PathBuf,
    pub chaos: ChaosAccess,
    pub slow_ms: Option<NonZeroU64>,
    pub serves: Option<Serving>,
    pub memory_budget_mib: Option<MemoryBudget>,
    pub threads: Option<Threads>,
    pub self_repair: Option<bool>,
    pub redis_order: Option<RedisOrder>,
}

#[derive(Deserialize)]
#[serde(try_from = "RawAcceptor")]
pub(super) struct AcceptorFields(pub AcceptorLocation);

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with storage")]
struct RawAcceptor {
    node: Option<String>,
    storage: Storage,
    /// Whether the acceptor's Redis server may lose data.
    #[serde(rename = "isTransient")]
    is_transient: Option<bool>,
    /// Gryadka JS's hash of its accept script. Ignored, because acceptors load their own scripts.
    #[serde(rename = "accept")]
    _accept: Option<IgnoredAny>,
    /// Gryadka JS's hash of its prepare script, which is ignored too.
    #[serde(rename = "prepare")]
    _prepare: Option<IgnoredAny>,
}

impl TryFrom<RawAcceptor> for AcceptorFields {
    type Error = &'static str;

    fn try_from(raw: RawAcceptor) -> Result<Self, &'static str> {
        match (raw.storage, raw.node, raw.is_transient) {
            (Storage::Embedded, Some(node), None) => {
                Ok(AcceptorFields(AcceptorLocation::Node { node }))
            }
            (Storage::Embedded, None, _) => {
                Err("an embedded acceptor lives on a node; add \"node\": \"NAME\"")
            }
            (Storage::Embedded, Some(_), Some(_)) => {
                Err("isTransient is only for an acceptor in Redis; remove it")
            }
            (Storage::Redis(storage), None, is_transient) => {
                let is_transient = is_transient.unwrap_or(false);
                Ok(AcceptorFields(AcceptorLocation::Redis { storage, is_transient }))
            }
            (Storage::Redis(_), Some(_), _) => {
                Err("an acceptor in Redis is driven by every proposer; remove node")
            }
        }
    }
}

#[derive(Deserialize)]
#[serde(try_from = "RawProposer")]
pub(super) struct ProposerFields {
    pub id: Option<RawProposerId>,
    pub home: ProposerLocation,
    pub acceptors: Vec<String>,
    pub quorum: QuorumSizes,
    /// The number of event loops that share the keys.
    pub shards: NonZeroU32,
}

/// Where a proposer runs.
pub(super) enum ProposerLocation {
    /// On one of `nodes`.
    Node(String),
    /// On a node that `nodes` does not list. It has the proposer's name and only this listener.
    Listener(SocketAddr),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with node or port, acceptors and quorum")]
struct RawProposer {
    id: Option<RawProposerId>,
    node: Option<String>,
    #[serde(default, deserialize_with = "address::ip")]
    host: Option<IpAddr>,
    port: Option<Port>,
    acceptors: Vec<String>,
    quorum: QuorumSizes,
    shards: Option<NonZeroU32>,
}

impl TryFrom<RawProposer> for ProposerFields {
    type Error = &'static str;

    fn try_from(raw: RawProposer) -> Result<Self, &'static str> {
        let home = match (raw.node, raw.host, raw.port) {
            (Some(node), None, None) => ProposerLocation::Node(node),
            (None, host, Some(Port(port))) => {
                let host = host.unwrap_or(gryadka_js::DEFAULT_HOST);
                ProposerLocation::Listener(SocketAddr::new(host, port))
            }
            _ => return Err("a proposer needs either node, or port (with host or without)"),
        };
        Ok(ProposerFields {
            id: raw.id,
            home,
            acceptors: raw.acceptors,
            quorum: raw.quorum,
            shards: raw.shards.unwrap_or(NonZeroU32::MIN),
        })
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with node and id")]
pub(super) struct ReplicaFields {
    pub node: String,
    pub id: Option<NonZeroU64>,
    #[serde(default)]
    pub join: bool,
    pub snapshot_dir: Option<PathBuf>,
    #[serde(default)]
    pub settings: RaftSettingsFields,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with format, connections, duration_seconds")]
pub(super) struct LoadFields {
    #[serde(default)]
    pub format: LoadFormat,
    #[serde(default = "one")]
    pub connections: NonZeroU32,
    pub duration_seconds: Option<NonZeroU64>,
}
