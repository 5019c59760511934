//! The addresses that the `gryadkactl acceptors` commands need to reconfigure a CASPaxos cluster.
//! They come from the *cluster file*, which describes all nodes of a deployment. An acceptor runs
//! in a node or in a Redis server, and a proposer is reached at its node's admin listener.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use caspaxos::AcceptorId;
use client::{ClusterPin, Operator};
use config::{AcceptorLocation, Cluster};
use serde_json::{Value, json};

use crate::error::ControlError;

/// A proposer and its admin listener.
#[derive(Clone)]
pub struct ProposerAt {
    /// The proposer's name in the cluster file.
    pub name: String,
    /// The admin listener of its node.
    pub admin: Operator,
}

/// The addresses of a cluster's acceptors and proposers.
pub struct Layout {
    file: PathBuf,
    /// Each acceptor's address, as the admin API takes it: `{id, peer}` or `{id, host, port}`.
    acceptors: BTreeMap<AcceptorId, Value>,
    /// The proposers, sorted by name. Never empty.
    pub proposers: Vec<ProposerAt>,
}

impl Layout {
    /// Reads a cluster file. Must be called within an actix system.
    pub fn load(file: &Path) -> Result<Layout, ControlError> {
        let cluster = Cluster::load(file)?;
        let bad = |why: String| ControlError::Arguments(format!("{}: {why}", file.display()));
        let mut acceptors = BTreeMap::new();
        for (id, place) in cluster.acceptors() {
            acceptors.insert(id.clone(), place_of(&cluster, id, place).map_err(bad)?);
        }
        let (mut proposers, pin) = (Vec::new(), ClusterPin::default());
        for (name, node) in cluster.proposers() {
            let url = cluster.deployments()[node].admin_url().ok_or_else(|| {
                bad(format!(
                    "nodes.{node}.listen.admin is missing; it is needed to reach proposer \
                     {name}; add \"admin\": \"IP:PORT\" and restart the node"
                ))
            })?;
            let admin = Operator::new(&url.to_string()).with_pin(&pin);
            proposers.push(ProposerAt { name: name.clone(), admin });
        }
        if proposers.is_empty() {
            let why = "proposers: none defined; acceptors are changed through proposers";
            return Err(bad(why.into()));
        }
        Ok(Layout { file: file.to_path_buf(), acceptors, proposers })
    }

    /// Looks up an acceptor by name. Returns its ID and its description for the admin API.
    pub(crate) fn acceptor(&self, name: &str) -> Result<(AcceptorId, Value), ControlError> {
        let id = AcceptorId::from(name);
        if let Some(place) = self.acceptors.get(&id) {
            return Ok((id, place.clone()));
        }
        let names: Vec<String> = self.acceptors.keys().map(ToString::to_string).collect();
        Err(ControlError::Arguments(format!(
            "{}: acceptors: there is no {name:?}; there are {}; add it, with its node or its \
             Redis server",
            self.file.display(),
            names.join(", ")
        )))
    }

    /// Describes an acceptor for the admin API, with its address if the cluster file has one.
    pub(crate) fn describe(&self, id: &AcceptorId) -> Value {
        self.acceptors.get(id).cloned().unwrap_or_else(|| json!({ "id": id }))
    }

    /// All acceptors in the cluster file.
    pub(crate) fn acceptors(&self) -> impl Iterator<Item = (&AcceptorId, &Value)> {
        self.acceptors.iter()
    }

    /// Looks up a proposer by name.
    pub(crate) fn proposer(&self, name: &str) -> Result<&ProposerAt, ControlError> {
        self.proposers.iter().find(|proposer| proposer.name == name).ok_or_else(|| {
            let known: Vec<&str> = self.proposers.iter().map(|each| each.name.as_str()).collect();
            ControlError::Arguments(format!(
                "{}: proposers: there is no {name:?}; there are {}; or use all",
                self.file.display(),
                known.join(", ")
            ))
        })
    }
}

fn place_of(cluster: &Cluster, id: &AcceptorId, place: &AcceptorLocation) -> Result<Value, String> {
    match place {
        AcceptorLocation::Redis { storage, is_transient } => Ok(json!({
            "id": id,
            "host": storage.host,
            "port": storage.port,
            "isTransient": is_transient,
        })),
        AcceptorLocation::Node { node } => {
            match cluster.deployments()[node].peer_url() {
                Some(peer) => Ok(json!({ "id": id, "peer": peer })),
                // A single-node cluster needs no peer listener.
                None if cluster.deployments().len() == 1 => Ok(json!({ "id": id })),
                None => Err(format!(
                    "nodes.{node}.listen.peer is missing; proposers reach {id} there; add IP:PORT"
                )),
            }
        }
    }
}
