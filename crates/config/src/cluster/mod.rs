//! A validated cluster file, expanded into the deployments of its nodes.
//!
//! A *deployment* is the configuration of one node. `gryadkactl deploy` writes each to its own
//! file. Acceptors and proposers are the roles of CASPaxos, and a *load* is a load generator.

pub(crate) mod deploy;
mod expand;
mod file;
mod nodes;
mod redis_conf;
mod replicas;
pub(crate) mod validation;

use std::collections::BTreeMap;
use std::path::Path;

use caspaxos::AcceptorId;
use expand::expand;
use file::{ClusterFile, ProposerFields, ProposerLocation};

use super::address::RedisAddress;
use super::deployment::Deployment;
use super::deployment::actors::AcceptorLocation;
use super::error::{ConfigError, Problem};
use super::json;

/// A validated cluster.
#[derive(Debug, Clone, PartialEq)]
pub struct Cluster {
    name: String,
    /// The names of its nodes, in the order of the file.
    order: Vec<String>,
    deployments: BTreeMap<String, Deployment>,
    redis: BTreeMap<String, RedisAddress>,
    /// All acceptors, including any that no proposer lists.
    acceptors: BTreeMap<AcceptorId, AcceptorLocation>,
    /// The node of each proposer, by the proposer's name.
    proposers: BTreeMap<String, String>,
}

impl Cluster {
    /// Reads and checks a cluster file.
    pub fn load(file: &Path) -> Result<Cluster, ConfigError> {
        json::read(file).and_then(|text| Self::read(&text)).map_err(|problem| problem.in_file(file))
    }

    pub(super) fn read(text: &[u8]) -> Result<Cluster, Problem> {
        let keys = json::top_level_keys(text)?;
        // Only a single node's file has one of these keys at the top level.
        if keys.contains("actors") || keys.contains("quorum") {
            return Err(Problem::at("", "is the file of one node; give the cluster's file"));
        }
        let file: ClusterFile = json::parse(text)?;
        let name = file.cluster.clone();
        let acceptors = file.acceptors.iter();
        let acceptors = acceptors.map(|(id, fields)| (id.as_str().into(), fields.0.clone()));
        let acceptors = acceptors.collect();
        let home = |(name, fields): (&String, &ProposerFields)| match &fields.home {
            ProposerLocation::Node(node) => (name.clone(), node.clone()),
            ProposerLocation::Listener(_) => (name.clone(), name.clone()),
        };
        let proposers = file.proposers.iter().map(home).collect();
        let mut order: Vec<String> = file.nodes.keys().cloned().collect();
        let (deployments, redis) = expand(file)?;
        // Append the nodes that `nodes` does not list, but that a proposer or a load implies.
        let implied: Vec<_> = deployments.keys().filter(|name| !order.contains(name)).collect();
        order.extend(implied.into_iter().cloned());
        Ok(Cluster { name, order, deployments, redis, acceptors, proposers })
    }

    /// The cluster's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The deployment of each node, by node name.
    pub fn deployments(&self) -> &BTreeMap<String, Deployment> {
        &self.deployments
    }

    /// The deployment of each node, in the order of the file.
    pub fn in_order(&self) -> impl Iterator<Item = &Deployment> {
        self.order.iter().map(|name| &self.deployments[name])
    }

    /// The acceptors that live in Redis, by name.
    pub(crate) fn redis_acceptors(&self) -> &BTreeMap<String, RedisAddress> {
        &self.redis
    }

    /// The location of each acceptor, including any that no proposer lists.
    pub fn acceptors(&self) -> &BTreeMap<AcceptorId, AcceptorLocation> {
        &self.acceptors
    }

    /// The node of each proposer, by the proposer's name.
    pub fn proposers(&self) -> &BTreeMap<String, String> {
        &self.proposers
    }

    /// The name and client URL (`http://HOST:PORT`) of each node that serves clients, sorted by
    /// name.
    pub fn endpoints(&self) -> Vec<(String, String)> {
        let url = |node: &Deployment| Some((node.node.clone(), node.client_url()?.to_string()));
        self.deployments.values().filter_map(url).collect()
    }
}
