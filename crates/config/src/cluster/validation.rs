//! Checks that the nodes of a cluster are consistent with each other.

use std::fmt::Write;
use std::path::PathBuf;

use super::nodes::{Deployments, Paths};
use crate::deployment::Deployment;
use crate::deployment::actors::ProposerActor;
use crate::error::{ConfigError, Problem, listed};

/// Checks that deployment files with the same cluster name agree on the proposers' configuration,
/// and share no data directory. The error names the later of the two files that conflict.
pub fn check_together(nodes: &[(PathBuf, Deployment)]) -> Result<(), ConfigError> {
    for (index, (file, node)) in nodes.iter().enumerate() {
        let cluster = nodes[..=index].iter().filter(|(_, other)| other.cluster == node.cluster);
        let cluster = cluster.map(|(_, node)| (node.node.clone(), node.clone())).collect();
        let checked = check_proposers(&cluster, &Paths::default())
            .and_then(|()| check_directories(&cluster, &Paths::default()));
        checked.map_err(|problem| problem.in_file(file))?;
    }
    Ok(())
}

/// Checks that all proposers start with the same acceptors and quorums. Otherwise one proposer
/// could miss another's writes. Acceptors reject such a proposer too, but this check reports it
/// earlier.
pub(super) fn check_proposers(nodes: &Deployments, paths: &Paths) -> Result<(), Problem> {
    let mut proposers =
        nodes.values().filter_map(|node| Some((node, node.actors.proposer.as_ref()?)));
    let Some((first_node, first)) = proposers.next() else { return Ok(()) };
    let digest = first.configuration().digest();
    match proposers.find(|(_, other)| other.configuration().digest() != digest) {
        None => Ok(()),
        Some((node, other)) => {
            let path = |node| paths.in_cluster(node, "actors.proposer");
            let message = format!(
                "{}, but {} {}: one could miss the other's writes; give all proposers the same \
                 acceptors and quorum",
                asks(other),
                path(first_node),
                asks(first),
            );
            Err(Problem::at(path(node), message))
        }
    }
}

/// Describes a proposer's acceptors and quorums for an error message.
fn asks(proposer: &ProposerActor) -> String {
    let ids = listed(proposer.acceptors.iter().map(|acceptor| &acceptor.id));
    format!("asks {ids} with read {} and write {}", proposer.quorum.read, proposer.quorum.write)
}

/// Checks that no two nodes on one machine have the same or nested data directories. Relative paths
/// are assumed to share one working directory.
pub(super) fn check_directories(nodes: &Deployments, paths: &Paths) -> Result<(), Problem> {
    let all: Vec<_> = nodes.values().filter(|node| keeps_data(node)).collect();
    for (index, node) in all.iter().enumerate() {
        for other in &all[..index] {
            let (path, other_path) = (&node.data_dir, &other.data_dir);
            let is_inside = path.starts_with(other_path);
            if !is_inside && !other_path.starts_with(path) || !share_a_machine(node, other) {
                continue;
            }
            let mut message = format!("{} ", path.display());
            let other_field = paths.in_cluster(other, "data_dir");
            let _ = match (path == other_path, is_inside) {
                (true, _) => write!(message, "is also {other_field}"),
                (false, true) => {
                    write!(message, "is inside {other_field}, {}", other_path.display())
                }
                (false, false) => write!(message, "holds {other_field}, {}", other_path.display()),
            };
            message.push_str("; give each a directory of its own");
            return Err(Problem::at(paths.in_cluster(node, "data_dir"), message));
        }
    }
    Ok(())
}

fn keeps_data(node: &Deployment) -> bool {
    node.actors.acceptor.is_some() || node.serving().is_some()
}

/// Whether two nodes are certainly on the same machine. Nodes that listen on every interface may be
/// on different machines, and so may use the same paths.
fn share_a_machine(one: &Deployment, other: &Deployment) -> bool {
    let ip = |node: &Deployment| node.listen.peer.or(node.listen.client).map(|at| at.ip());
    match (ip(one), ip(other)) {
        (Some(one), Some(other)) if one == other => !one.is_unspecified(),
        (Some(one), Some(other)) => one.is_loopback() && other.is_loopback(),
        (None, _) | (_, None) => false,
    }
}
