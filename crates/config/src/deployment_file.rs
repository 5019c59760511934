//! The fields of a deployment file, which are a superset of the fields of [`Deployment`].

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::path::PathBuf;

use serde::{Deserialize, Deserializer};

use super::address::{self, HttpUrl};
use super::chaos::ChaosAccess;
use super::deployment::{Actors, ChaosNode, Deployment, Serving, TlsFiles};
use super::listen::ListenFields;
use super::memory_budget::MemoryBudget;
use super::names;
use super::redis_order::RedisOrder;
use super::threads::Threads;

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object that describes a node")]
struct DeploymentFile {
    #[serde(deserialize_with = "names::name")]
    cluster: String,
    #[serde(deserialize_with = "names::name")]
    node: String,
    #[serde(default)]
    data_dir: PathBuf,
    #[serde(default)]
    listen: ListenFields,
    #[serde(default, deserialize_with = "address::optional_host")]
    host: Option<String>,
    #[serde(default)]
    tls: Option<TlsFiles>,
    #[serde(default)]
    users: Option<PathBuf>,
    #[serde(default)]
    insecure: bool,
    #[serde(default)]
    peers: BTreeMap<String, HttpUrl>,
    #[serde(default)]
    clients: BTreeMap<String, HttpUrl>,
    #[serde(default)]
    chaos: ChaosAccess,
    #[serde(default)]
    chaos_nodes: Vec<ChaosNode>,
    #[serde(default)]
    slow_ms: Option<NonZeroU64>,
    #[serde(default)]
    serves: Option<Serving>,
    actors: Actors,
    /// This field is parsed only to validate it. `NodeOptions` reads the value from the JSON.
    #[serde(default, rename = "memory_budget_mib")]
    _memory_budget: Option<MemoryBudget>,
    /// This field is parsed only to validate it. `NodeOptions` reads the value from the JSON.
    #[serde(default, rename = "threads")]
    _threads: Option<Threads>,
    /// This field is parsed only to validate it. `NodeOptions` reads the value from the JSON.
    #[serde(default, rename = "self_repair")]
    _self_repair: bool,
    /// This field is parsed only to validate it. `NodeOptions` reads the value from the JSON.
    #[serde(default, rename = "redis_order")]
    _redis_order: RedisOrder,
}

impl<'de> Deserialize<'de> for Deployment {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let file = DeploymentFile::deserialize(deserializer)?;
        Ok(Deployment {
            cluster: file.cluster,
            node: file.node,
            data_dir: file.data_dir,
            listen: file.listen.without_redis(),
            host: file.host,
            tls: file.tls,
            users: file.users,
            insecure: file.insecure,
            peers: file.peers,
            clients: file.clients,
            chaos: file.chaos,
            chaos_nodes: file.chaos_nodes,
            slow_ms: file.slow_ms,
            serves: file.serves,
            actors: file.actors,
        })
    }
}
