//! The `actors` section of a deployment file, which is one node's JSON configuration.
//!
//! An *actor* is a role that the node runs: a CASPaxos acceptor or proposer, a Raft replica (see
//! `raft.rs`), or a load generator. An acceptor keeps one *register* of consensus state per key.

use std::collections::BTreeMap;
use std::num::{NonZeroU32, NonZeroU64};
use std::str::FromStr;

use caspaxos::{AcceptorId, Configuration, Epoch, ProposerId};
use os::address::HttpUrl;
use serde::{Deserialize, Serialize};

use super::defaults::is_default;
use super::garbage_collection::CollectionSettings;
use super::names;
use super::raft::RaftActor;
use crate::address::{Host, Port, RedisAddress};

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
pub(crate) enum Storage {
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
    pub(crate) const MAX_SHARDS: u32 = 16;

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

pub(crate) fn one() -> NonZeroU32 {
    NonZeroU32::MIN
}

/// The format of the line that a load generator prints each second. It also selects the workload:
/// with `Counters`, clients race for shared counters, and the other formats use increments.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LoadFormat {
    /// Successes of the cluster, then of each node.
    #[default]
    Totals,
    /// Successes and errors of each node, with a legend and the time, as in the Perseus benchmark.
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
