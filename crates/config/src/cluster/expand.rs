//! Expands a cluster file into one `Deployment` (a node's own configuration) per node.
//!
//! The file lists nodes separately from the *actors* that run on them: CASPaxos acceptors and
//! proposers, Raft replicas, and *loads* (load generators). The `place_` functions put each actor
//! on its node, and the `introduce_` functions give each node the addresses of the others. `Paths`
//! records where each setting came from, for error messages.
//!
//! Rules that concern several nodes are checked here and in `validation.rs`. Each resulting node
//! must also pass `deployment/validation/mod.rs`, whose error paths are translated back to the
//! cluster file.

use std::collections::BTreeMap;
use std::path::Path;

use caspaxos::{AcceptorId, ProposerId};
use os::address::HttpUrl;

use super::file::{
    AcceptorFields, ClusterFile, LoadFields, NodeFields, ProposerFields, ProposerLocation,
    TlsDirectory,
};
use super::nodes::{Deployments, Paths, known_node};
use super::replicas::place_replicas;
use super::validation::{check_directories, check_proposers};
use crate::address::RedisAddress;
use crate::deployment::actors::{
    AcceptorActor, AcceptorLocation, AcceptorRef, LoadActor, LocalStorage, ProposerActor,
};
use crate::deployment::chaos::ChaosAccess;
use crate::deployment::garbage_collection::CollectionSettings;
use crate::deployment::listen::Listen;
use crate::deployment::validation::raft::check_settings;
use crate::deployment::validation::{check_shards, claim};
use crate::deployment::{ChaosNode, Deployment, TlsFiles, names};
use crate::error::{Problem, listed};
use crate::gryadka_js::DEFAULT_HOST;

type RedisAcceptors = BTreeMap<String, RedisAddress>;

pub(crate) fn expand(file: ClusterFile) -> Result<(Deployments, RedisAcceptors), Problem> {
    names::check_keys("nodes", file.nodes.keys())?;
    names::check_keys("acceptors", file.acceptors.keys())?;
    names::check_keys("proposers", file.proposers.keys())?;
    names::check_keys("replicas", file.replicas.keys())?;
    names::check_keys("loads", file.loads.keys())?;
    check_settings("raft", file.raft)?;
    let mut paths = Paths::default();
    let nodes = file.nodes.iter().map(|(name, fields)| (name.clone(), file.node(name, fields)));
    let mut nodes: Deployments = nodes.collect();
    imply_nodes(&file, &mut nodes, &mut paths)?;
    if nodes.is_empty() {
        return Err(Problem::at("", "describes no node; add nodes or proposers"));
    }
    let ClusterFile { acceptors, proposers, replicas, raft, collection, loads, .. } = file;
    check_addresses(&nodes, &acceptors, &paths)?;
    place_acceptors(&acceptors, &mut nodes)?;
    place_proposers(proposers, collection, &acceptors, &mut nodes, &mut paths)?;
    place_replicas(replicas, raft, &mut nodes, &mut paths)?;
    introduce_peers(&mut nodes)?;
    introduce_clients(&mut nodes);
    place_loads(loads, &mut nodes)?;
    for node in nodes.values_mut() {
        node.fill_in();
        node.check().map_err(|problem| problem.map_path(|path| paths.in_cluster(node, path)))?;
    }
    introduce_chaos(&mut nodes);
    check_proposers(&nodes, &paths)?;
    check_directories(&nodes, &paths)?;
    Ok((nodes, redis_acceptors(acceptors)))
}

impl ClusterFile {
    /// A node without actors, which has its own settings or else the cluster's.
    fn node(&self, name: &str, own: &NodeFields) -> Deployment {
        let tls = self.tls.as_ref().map(|TlsDirectory { directory }| TlsFiles {
            cert: directory.join(format!("{name}.pem")),
            key: directory.join(format!("{name}.key")),
            ca: directory.join("ca.pem"),
        });
        Deployment {
            data_dir: own.data_dir.clone(),
            listen: own.listen.clone(),
            host: own.host.clone(),
            tls,
            users: self.users.clone(),
            insecure: self.insecure,
            chaos: own.chaos,
            slow_ms: own.slow_ms,
            serves: own.serves,
            memory_budget: own.memory_budget_mib.or(self.memory_budget_mib),
            threads: own.threads.or(self.threads),
            self_repair: own.self_repair.unwrap_or(self.self_repair),
            redis_order: own.redis_order.unwrap_or(self.redis_order),
            ..Deployment::new(&self.cluster, name)
        }
    }
}

/// Adds the nodes that `nodes` does not list: one for each proposer that gives a port instead of a
/// node, and one for each load that is not named after a node.
fn imply_nodes(
    file: &ClusterFile,
    nodes: &mut Deployments,
    paths: &mut Paths,
) -> Result<(), Problem> {
    for (name, proposer) in &file.proposers {
        let ProposerLocation::Listener(address) = proposer.home else { continue };
        let path = format!("proposers.{name}.port");
        if nodes.contains_key(name) {
            return Err(Problem::at(
                path,
                format!("nodes.{name} is there too; write \"node\": {name:?} instead of the port"),
            ));
        }
        let listen = Listen { client: Some(address), ..Listen::default() };
        // The path includes the cluster, because different clusters reuse proposer names.
        let data_dir = Path::new("data").join(&file.cluster).join(name);
        let fields = NodeFields { listen, data_dir, ..NodeFields::default() };
        nodes.insert(name.clone(), file.node(name, &fields));
        paths.listen.insert(name.clone(), path);
    }
    for name in file.loads.keys() {
        let client = || file.node(name, &NodeFields::default());
        nodes.entry(name.clone()).or_insert_with(client);
    }
    Ok(())
}

/// Checks that no two listeners or Redis servers have the same address. Listeners on every
/// interface are exempt, because they may be on different machines.
fn check_addresses(
    nodes: &Deployments,
    acceptors: &BTreeMap<String, AcceptorFields>,
    paths: &Paths,
) -> Result<(), Problem> {
    let mut taken = BTreeMap::new();
    for (name, node) in nodes {
        for (listener, address) in node.listen.each() {
            if address.ip().is_unspecified() {
                continue;
            }
            claim(&mut taken, &address, paths.listener(name, listener)).map_err(|problem| {
                // Suggest `host`. Files written for Gryadka JS, the upstream implementation, omit
                // it even for proposers on other machines.
                match paths.listen.contains_key(name) && address.ip() == DEFAULT_HOST {
                    true => problem.and("on other machines with \"host\": \"IP\" beside the port"),
                    false => problem,
                }
            })?;
        }
    }
    for (name, AcceptorFields(place)) in acceptors {
        if let AcceptorLocation::Redis { storage, .. } = place {
            claim(&mut taken, storage, format!("acceptors.{name}.storage"))?;
        }
    }
    Ok(())
}

fn place_acceptors(
    acceptors: &BTreeMap<String, AcceptorFields>,
    nodes: &mut Deployments,
) -> Result<(), Problem> {
    for (name, AcceptorFields(place)) in acceptors {
        let AcceptorLocation::Node { node } = place else { continue };
        let path = format!("acceptors.{name}.node");
        let deployment = known_node(nodes, path.clone(), node)?;
        let id = AcceptorId::from(name.as_str());
        let actor = AcceptorActor { id, storage: LocalStorage::Embedded {} };
        if let Some(other) = deployment.actors.acceptor.replace(actor) {
            return Err(Problem::at(
                path,
                format!("{node} has acceptor {} already; a node has one acceptor", other.id),
            ));
        }
    }
    Ok(())
}

fn place_proposers(
    proposers: BTreeMap<String, ProposerFields>,
    collection: CollectionSettings,
    acceptors: &BTreeMap<String, AcceptorFields>,
    nodes: &mut Deployments,
    paths: &mut Paths,
) -> Result<(), Problem> {
    let mut ids: BTreeMap<ProposerId, String> = BTreeMap::new();
    for (name, proposer) in proposers {
        let id = proposer_id(&name, &proposer)?;
        if let Some(other) = ids.insert(id, name.clone()) {
            let message = format!("{id} is also the id of proposers.{other}; give each its own");
            return Err(Problem::at(format!("proposers.{name}.id"), message));
        }
        let node = match proposer.home {
            ProposerLocation::Node(node) => node,
            ProposerLocation::Listener(_) => name.clone(),
        };
        let path = format!("proposers.{name}.node");
        known_node(nodes, path.clone(), &node)?;
        let acceptors = acceptor_refs(&name, &node, &proposer.acceptors, acceptors, nodes)?;
        let (quorum, shards) = (proposer.quorum, proposer.shards);
        check_shards(&format!("proposers.{name}.shards"), shards)?;
        let actor = ProposerActor { id, acceptors, quorum, shards, collection };
        let deployment = known_node(nodes, path.clone(), &node)?;
        if deployment.actors.proposer.replace(actor).is_some() {
            let other = &paths.proposer[&node];
            let message = format!("{node} has proposer {other} already; a node has one proposer");
            return Err(Problem::at(path, message));
        }
        paths.proposer.insert(node, name);
    }
    Ok(())
}

/// A proposer's configured ID, or else its name.
fn proposer_id(name: &str, proposer: &ProposerFields) -> Result<ProposerId, Problem> {
    match proposer.id {
        Some(given) => Ok(given.id),
        None => name.parse().map_err(|error| {
            Problem::at(format!("proposers.{name}"), format!("{error}; give it an \"id\""))
        }),
    }
}

/// Resolves the acceptor names that a proposer on the node `home` lists.
fn acceptor_refs(
    proposer: &str,
    home: &str,
    list: &[String],
    acceptors: &BTreeMap<String, AcceptorFields>,
    nodes: &Deployments,
) -> Result<Vec<AcceptorRef>, Problem> {
    let resolve = |(index, id): (usize, &String)| {
        let Some(AcceptorFields(place)) = acceptors.get(id) else {
            let known = listed(acceptors.keys());
            let message = format!("there is no acceptor {id:?}; the acceptors are {known}");
            return Err(Problem::at(format!("proposers.{proposer}.acceptors[{index}]"), message));
        };
        if let AcceptorLocation::Node { node } = place
            && node != home
            && nodes.get(node).is_some_and(|node| node.listen.peer.is_none())
        {
            return Err(Problem::at(
                format!("nodes.{node}.listen.peer"),
                format!("is missing, and proposer {proposer} reaches {id} there; add IP:PORT"),
            ));
        }
        Ok(AcceptorRef { id: AcceptorId::from(id.as_str()), place: place.clone() })
    };
    list.iter().enumerate().map(resolve).collect()
}

/// Gives each CASPaxos node the others' peer URLs. Raft replicas use their member list instead.
fn introduce_peers(nodes: &mut Deployments) -> Result<(), Problem> {
    let url = |(name, node): (&String, &Deployment)| {
        let address = node.listen.peer?;
        Some((name.clone(), address, node.url_of(address)))
    };
    let all: Vec<_> = nodes.iter().filter_map(url).collect();
    for (name, node) in nodes.iter_mut() {
        if node.actors.acceptor.is_none() && node.actors.proposer.is_none() {
            continue;
        }
        for (peer, address, url) in all.iter().filter(|(peer, ..)| peer != name) {
            let unreached = || {
                Problem::at(
                    format!("nodes.{peer}.listen.peer"),
                    format!(
                        "node {name} cannot reach {address}; use an address that it can, or add \
                         the \"host\" of {peer}"
                    ),
                )
            };
            node.peers.insert(peer.clone(), url.clone().ok_or_else(unreached)?);
        }
    }
    Ok(())
}

fn client_urls(nodes: &Deployments) -> BTreeMap<String, HttpUrl> {
    nodes.values().filter_map(|node| Some((node.node.clone(), node.client_url()?))).collect()
}

/// Gives each proposer's node the client URLs of all proposers. Raft replicas publish their own.
fn introduce_clients(nodes: &mut Deployments) {
    let is_proposer = |node: &&mut Deployment| node.actors.proposer.is_some();
    let mut all = client_urls(nodes);
    // Replicas with TLS get the list too. Before bootstrap it is their only source of node names,
    // which they need to recognize each other's certificates.
    let is_secure_replica =
        |node: &&mut Deployment| node.actors.raft.is_some() && node.tls.is_some();
    nodes.values_mut().filter(is_secure_replica).for_each(|node| node.clients.clone_from(&all));
    all.retain(|name, _| nodes[name].actors.proposer.is_some());
    nodes.values_mut().filter(is_proposer).for_each(|node| node.clients.clone_from(&all));
}

/// Gives each node the addresses for injecting faults into the others, if all nodes allow that.
fn introduce_chaos(nodes: &mut Deployments) {
    let serving = nodes.values().filter(|node| node.serving().is_some());
    let place = |node: &Deployment| {
        let admin = node.admin_url().filter(|_| node.chaos != ChaosAccess::Nobody)?;
        Some(ChaosNode { name: node.node.clone(), peer: node.peer_url().map(String::from), admin })
    };
    let Some(places) = serving.map(place).collect::<Option<Vec<_>>>() else { return };
    let serving = nodes.values_mut().filter(|node| node.serving().is_some());
    serving.for_each(|node| node.chaos_nodes.clone_from(&places));
}

fn place_loads(
    loads: BTreeMap<String, LoadFields>,
    nodes: &mut Deployments,
) -> Result<(), Problem> {
    let endpoints = client_urls(nodes);
    for (name, LoadFields { format, connections, duration_seconds }) in loads {
        if endpoints.is_empty() {
            let message = "there is nothing to send load to; add proposers or replicas";
            return Err(Problem::at(format!("loads.{name}"), message));
        }
        let endpoints = endpoints.clone();
        let load = LoadActor { endpoints, format, connections, duration_seconds };
        known_node(nodes, format!("loads.{name}"), &name)?.actors.load = Some(load);
    }
    Ok(())
}

fn redis_acceptors(acceptors: BTreeMap<String, AcceptorFields>) -> RedisAcceptors {
    let in_redis = |(name, AcceptorFields(place))| match place {
        AcceptorLocation::Redis { storage, .. } => Some((name, storage)),
        AcceptorLocation::Node { .. } => None,
    };
    acceptors.into_iter().filter_map(in_redis).collect()
}
