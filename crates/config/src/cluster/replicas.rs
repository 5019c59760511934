//! Places the replicas of a cluster file on their nodes.

use std::collections::BTreeMap;

use identity::ReplicaId;
use os::address::HttpUrl;

use super::file::ReplicaFields;
use super::nodes::{Deployments, Paths, known_node};
use crate::deployment::raft::{RaftActor, RaftSettings, parse_replica_id};
use crate::error::Problem;

struct Member {
    name: String,
    url: HttpUrl,
    joins: bool,
}

/// Puts each replica on its node. A joining replica's member list has all replicas, and any other
/// replica's has only the initial ones.
pub(super) fn place_replicas(
    replicas: BTreeMap<String, ReplicaFields>,
    shared: RaftSettings,
    nodes: &mut Deployments,
    paths: &mut Paths,
) -> Result<(), Problem> {
    let all = members(&replicas, nodes)?;
    for (name, replica) in replicas {
        let id = replica_id(&name, &replica)?;
        let ReplicaFields { node, id: _, join, snapshot_dir, settings } = replica;
        let is_known = |other: ReplicaId, member: &Member| other == id || join || !member.joins;
        let known = all.iter().filter(|(other, member)| is_known(**other, member));
        let members = known.map(|(id, member)| (*id, member.url.clone())).collect();
        let settings = settings.over(shared);
        let actor = RaftActor { id, members, join, snapshot_dir, settings };
        let path = format!("replicas.{name}.node");
        let deployment = known_node(nodes, path.clone(), &node)?;
        if deployment.actors.raft.replace(actor).is_some() {
            let other = &paths.replica[&node];
            let message = format!("{node} has replica {other} already; a node has one replica");
            return Err(Problem::at(path, message));
        }
        paths.replica.insert(node, name);
    }
    Ok(())
}

fn members(
    replicas: &BTreeMap<String, ReplicaFields>,
    nodes: &mut Deployments,
) -> Result<BTreeMap<ReplicaId, Member>, Problem> {
    let mut members = BTreeMap::new();
    for (name, replica) in replicas {
        let node = &replica.node;
        let deployment = known_node(nodes, format!("replicas.{name}.node"), node)?;
        let refused = |message| Problem::at(format!("nodes.{node}.listen.peer"), message);
        let address = deployment.listen.peer.ok_or_else(|| {
            refused(format!("is missing, and replica {name} is reached there; add IP:PORT"))
        })?;
        let url = deployment.url_of(address).ok_or_else(|| {
            let message = format!("other members cannot connect to replica {name} at {address}");
            refused(format!(
                "{message}; use an address that they can reach, or add the \"host\" of {node}"
            ))
        })?;
        let id = replica_id(name, replica)?;
        let member = Member { name: name.clone(), url, joins: replica.join };
        if let Some(Member { name: other, .. }) = members.insert(id, member) {
            let message = format!("{id} is also the id of replicas.{other}; give each its own");
            return Err(Problem::at(format!("replicas.{name}.id"), message));
        }
    }
    Ok(members)
}

/// A replica's configured ID, or else the number at the end of its name.
fn replica_id(name: &str, replica: &ReplicaFields) -> Result<ReplicaId, Problem> {
    if let Some(id) = replica.id {
        return Ok(id.get());
    }
    let word = name.trim_end_matches(|c: char| c.is_ascii_digit());
    parse_replica_id(&name[word.len()..]).map_err(|_| {
        let message = "the name does not end in a number from 1; give it an \"id\"";
        Problem::at(format!("replicas.{name}"), message)
    })
}
