//! Helpers for building the deployments of a cluster file.

use std::collections::BTreeMap;

use crate::deployment::Deployment;
use crate::error::{Problem, listed};

/// The deployment of each node, by node name.
pub(super) type Deployments = BTreeMap<String, Deployment>;

/// Looks up the node that the field at `path` names.
pub(super) fn known_node<'a>(
    nodes: &'a mut Deployments,
    path: String,
    name: &str,
) -> Result<&'a mut Deployment, Problem> {
    if !nodes.contains_key(name) {
        let known = listed(nodes.keys());
        return Err(Problem::at(path, format!("there is no node {name:?}; the nodes are {known}")));
    }
    Ok(nodes.get_mut(name).expect("it was there a line ago"))
}

/// Translates JSON paths in a deployment into paths in its cluster file, for error messages.
#[derive(Default)]
pub(super) struct Paths {
    /// For each node that a proposer implies, the JSON path of that proposer's `port`.
    pub listen: BTreeMap<String, String>,
    /// The name of each node's proposer, by node name.
    pub proposer: BTreeMap<String, String>,
    /// The name of each node's Raft replica, by node name.
    pub replica: BTreeMap<String, String>,
}

impl Paths {
    pub(crate) fn listener(&self, node: &str, listener: &str) -> String {
        match self.listen.get(node) {
            Some(path) => path.clone(),
            None => format!("nodes.{node}.listen.{listener}"),
        }
    }

    pub(crate) fn in_cluster(&self, deployment: &Deployment, path: &str) -> String {
        let node = &deployment.node;
        if let Some(rest) = path.strip_prefix("actors.proposer") {
            let proposer = self.proposer.get(node).unwrap_or(node);
            return format!("proposers.{proposer}{rest}");
        }
        if path.starts_with("actors.raft.members") {
            return "replicas".to_owned();
        }
        if let Some(rest) = path.strip_prefix("actors.raft") {
            let replica = self.replica.get(node).unwrap_or(node);
            return format!("replicas.{replica}{rest}");
        }
        if let Some(rest) = path.strip_prefix("actors.load") {
            return format!("loads.{node}{rest}");
        }
        match path.strip_prefix("listen.") {
            Some(listener) => self.listener(node, listener),
            None if path == "actors" => format!("nodes.{node}"),
            None => format!("nodes.{node}.{path}"),
        }
    }
}
