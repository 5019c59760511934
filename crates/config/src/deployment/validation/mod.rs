//! Checks that the fields of a deployment (one node's configuration) are consistent with each
//! other.
//!
//! A node runs *actors*: a CASPaxos acceptor or proposer, a Raft replica, or a *load* (a load
//! generator). A proposer's acceptors are embedded in nodes, or keep their state in Redis servers.

pub(crate) mod raft;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::net::SocketAddr;
use std::num::NonZeroU32;

use caspaxos::{Configuration, MAX_ACCEPTORS, UnsafeConfiguration};
use os::address::HttpUrl;

use super::actors::{AcceptorLocation, AcceptorRef, Actors, LoadActor, ProposerActor, QuorumSizes};
use super::{Deployment, Serving, names};
use crate::error::{Problem, listed};

impl Deployment {
    /// Checks that the fields are consistent. It runs after parsing, which has checked each field
    /// on its own. Errors use the JSON paths of a deployment file.
    pub(crate) fn check(&self) -> Result<(), Problem> {
        self.check_actors()?;
        self.check_serves()?;
        self.check_schemes()?;
        self.check_listeners()?;
        self.check_exposed()?;
        self.check_peers()?;
        if let Some(proposer) = &self.actors.proposer {
            check_acceptors("actors.proposer.acceptors", &proposer.acceptors)?;
            check_quorum("actors.proposer.quorum", &proposer.configuration(), proposer.quorum)?;
            check_shards("actors.proposer.shards", proposer.shards)?;
            self.check_places(proposer)?;
        }
        if let Some(raft) = &self.actors.raft {
            self.check_replica(raft)?;
        }
        let Some(load) = &self.actors.load else { return Ok(()) };
        for (node, url) in &load.endpoints {
            self.check_url(&format!("actors.load.endpoints.{node}"), url)?;
        }
        check_load(load)
    }

    fn check_actors(&self) -> Result<(), Problem> {
        let actors = &self.actors;
        if actors.acceptor.is_some() || actors.proposer.is_some() || actors.raft.is_some() {
            return Ok(());
        }
        if actors.load.is_none() {
            return Err(Problem::at(
                "actors",
                "the node runs nothing; give it an acceptor, a proposer, a raft replica or a load",
            ));
        }
        match self.listen.each().next() {
            None => Ok(()),
            Some((name, address)) => Err(Problem::at(
                format!("listen.{name}"),
                format!("{address} would serve nothing on a node with only a load; remove it"),
            )),
        }
    }

    fn check_serves(&self) -> Result<(), Problem> {
        let message = match (self.serves, &self.actors.proposer, &self.actors.raft) {
            (None, Some(_), Some(_)) => {
                "is missing, and both the proposer and the raft replica could serve clients; add \
                 \"proposer\" or \"raft\""
            }
            (Some(Serving::Proposer), None, _) => {
                "is \"proposer\", and the node has none; remove it"
            }
            (Some(Serving::Raft), _, None) => {
                "is \"raft\", and the node has no raft replica; remove it"
            }
            (None | Some(Serving::Proposer | Serving::Raft), _, _) => return Ok(()),
        };
        Err(Problem::at("serves", message))
    }

    fn check_listeners(&self) -> Result<(), Problem> {
        if self.listen.redis.is_some() && self.serving() != Some(Serving::Proposer) {
            return Err(Problem::at(
                "listen.redis",
                "needs a CASPaxos proposer that serves the node's clients; Raft replicas and \
                 acceptors do not serve Redis's protocol, so remove it",
            ));
        }
        let mut taken = BTreeMap::new();
        for (name, address) in self.listen.each() {
            claim(&mut taken, &address, format!("listen.{name}"))?;
        }
        if let (Some(serving), None) = (self.serving(), self.listen.client) {
            let who = match serving {
                Serving::Proposer => "proposer",
                Serving::Raft => "raft replica",
            };
            return Err(Problem::at(
                "listen.client",
                format!("is missing, and the node's {who} serves clients there; add IP:PORT"),
            ));
        }
        let reached = self.actors.acceptor.is_some() && !self.peers.is_empty();
        if reached && self.listen.peer.is_none() {
            let message = "is missing, and the peers reach the node's acceptor there; add IP:PORT";
            return Err(Problem::at("listen.peer", message));
        }
        Ok(())
    }

    /// The listeners that other machines may use without authentication, as `insecure` allows.
    pub fn open_listeners(&self) -> Vec<SocketAddr> {
        let is_open = |(name, address): &(&str, SocketAddr)| {
            let is_guarded = self.tls.is_some() && (self.users.is_some() || *name == "peer");
            self.insecure && !address.ip().is_loopback() && !is_guarded
        };
        self.listen.each().filter(is_open).map(|(_, address)| address).collect()
    }

    /// Requires authentication on listeners that other machines can reach, unless `insecure` is
    /// set.
    fn check_exposed(&self) -> Result<(), Problem> {
        for (name, address) in self.listen.each() {
            let path = format!("listen.{name}");
            let missing = match (&self.tls, &self.users) {
                _ if self.insecure || address.ip().is_loopback() => continue,
                (Some(_), Some(_)) => continue,
                // Peers authenticate with certificates, and need no users file.
                (Some(_), None) if name == "peer" => continue,
                (Some(_), None) => "users",
                (None, Some(_)) => "tls",
                (None, None) if name == "peer" => "tls",
                (None, None) => "tls and users",
            };
            let message = format!(
                "{address} is reachable from other machines without authentication; add \
                 {missing}, or set \"insecure\": true to allow that (docs/gryadka/three-hosts.md)"
            );
            return Err(Problem::at(path, message));
        }
        Ok(())
    }

    /// Checks that no URL names a Unix socket.
    fn check_schemes(&self) -> Result<(), Problem> {
        let Actors { raft, load, .. } = &self.actors;
        let mut urls = Vec::new();
        let endpoints = load.as_ref().map(|it| ("actors.load.endpoints", &it.endpoints));
        for (path, map) in
            [("peers", &self.peers), ("clients", &self.clients)].into_iter().chain(endpoints)
        {
            urls.extend(map.iter().map(|(name, url)| (format!("{path}.{name}"), url)));
        }
        let members = raft.iter().flat_map(|it| &it.members);
        urls.extend(members.map(|(id, url)| (format!("actors.raft.members.{id}"), url)));
        let admins = self.chaos_nodes.iter().enumerate();
        urls.extend(admins.map(|(at, it)| (format!("chaos_nodes[{at}].admin"), &it.admin)));
        urls.into_iter().try_for_each(|(path, url)| {
            url.clone().over_tcp().map(drop).map_err(|bad| Problem::at(path, bad.to_string()))
        })
    }

    /// Checks that an https URL comes with a CA to trust.
    pub(crate) fn check_url(&self, path: &str, url: &HttpUrl) -> Result<(), Problem> {
        match url.is_tls() && self.tls.is_none() {
            true => {
                Err(Problem::at(path, format!("{url} uses TLS, but this node has no tls setting")))
            }
            false => Ok(()),
        }
    }

    fn check_peers(&self) -> Result<(), Problem> {
        names::check_keys("peers", self.peers.keys())?;
        let mut taken = BTreeMap::new();
        for (peer, url) in &self.peers {
            let path = format!("peers.{peer}");
            if *peer == self.node {
                return Err(Problem::at(path, "is this node itself; list only the others"));
            }
            self.check_url(&path, url)?;
            claim(&mut taken, url, path)?;
        }
        Ok(())
    }

    /// Checks that each of the proposer's acceptors is on this node, on a peer, or in Redis.
    fn check_places(&self, proposer: &ProposerActor) -> Result<(), Problem> {
        let own = self.actors.acceptor.as_ref().map(|acceptor| &acceptor.id);
        let this = &self.node;
        for (index, AcceptorRef { id, place }) in proposer.acceptors.iter().enumerate() {
            let wrong = |message: String| {
                Err(Problem::at(format!("actors.proposer.acceptors[{index}]"), message))
            };
            match place {
                AcceptorLocation::Node { node } if node == this && own == Some(id) => (),
                AcceptorLocation::Node { node } if node == this => {
                    let runs = listed(own);
                    return wrong(format!(
                        "acceptor {id} should be on this node, {this}, whose acceptor is: {runs}; \
                         make actors.acceptor.id {id}, or name the node that has it"
                    ));
                }
                _ if own == Some(id) => {
                    return wrong(format!(
                        "acceptor {id} is this node's own; write \"node\": {this:?} there, or \
                         give one of the two another id"
                    ));
                }
                AcceptorLocation::Node { node } if self.peers.contains_key(node) => (),
                AcceptorLocation::Node { node } => {
                    let known = listed(self.peers.keys());
                    return wrong(format!(
                        "node {node:?} of acceptor {id} is not among the peers ({known}); add it \
                         to peers, or name this node, {this}"
                    ));
                }
                AcceptorLocation::Redis { .. } => (),
            }
        }
        Ok(())
    }
}

/// Records that the field at `path` uses `address`. Fails if another field already does.
pub(crate) fn claim(
    taken: &mut BTreeMap<String, String>,
    address: &impl Display,
    path: String,
) -> Result<(), Problem> {
    let address = address.to_string();
    if let Some(other) = taken.get(&address) {
        let message = format!("{address} is also {other}; give each an address of its own");
        return Err(Problem::at(path, message));
    }
    taken.insert(address, path);
    Ok(())
}

/// Checks the length of the acceptor list at `path`, and that no ID, node or Redis server repeats.
pub(crate) fn check_acceptors(path: &str, acceptors: &[AcceptorRef]) -> Result<(), Problem> {
    if acceptors.is_empty() {
        return Err(Problem::at(path, "is empty; list at least one acceptor"));
    }
    if acceptors.len() > MAX_ACCEPTORS {
        let count = acceptors.len();
        return Err(Problem::at(path, format!("lists {count}; use at most {MAX_ACCEPTORS}")));
    }
    for (index, AcceptorRef { id, place }) in acceptors.iter().enumerate() {
        for (earlier, other) in acceptors[..index].iter().enumerate() {
            let message = match (place, &other.place) {
                _ if *id == other.id => {
                    format!("acceptor {id} is also acceptors[{earlier}]; list it once")
                }
                (AcceptorLocation::Node { node }, AcceptorLocation::Node { node: same })
                    if node == same =>
                {
                    format!(
                        "node {node} is also that of acceptors[{earlier}]; a node has one acceptor"
                    )
                }
                (
                    AcceptorLocation::Redis { storage, .. },
                    AcceptorLocation::Redis { storage: same, .. },
                ) if storage == same => format!(
                    "Redis at {storage} is also acceptors[{earlier}]; give each acceptor a server \
                     of its own"
                ),
                _ => continue,
            };
            return Err(Problem::at(format!("{path}[{index}]"), message));
        }
    }
    Ok(())
}

/// Checks that the quorum sizes at `path` are possible, and that every prepare quorum (`read`)
/// intersects every accept quorum (`write`).
pub(crate) fn check_quorum(
    path: &str,
    configuration: &Configuration,
    QuorumSizes { read, write }: QuorumSizes,
) -> Result<(), Problem> {
    let Err(problem) = configuration.validate() else { return Ok(()) };
    Err(match problem {
        UnsafeConfiguration::Size { size, count, .. } => {
            let field = if size == read { "read" } else { "write" };
            let excess = match size {
                0 => "0 is not a quorum".to_owned(),
                _ => format!("{size} is more than the {count} acceptors"),
            };
            Problem::at(format!("{path}.{field}"), format!("{excess}; use 1 to {count}"))
        }
        UnsafeConfiguration::NeedNotMeet { count, .. } => Problem::at(
            path,
            format!(
                "read {read} and write {write} might not overlap among {count} acceptors; read + \
                 write must be greater than {count}"
            ),
        ),
        UnsafeConfiguration::Twice(_)
        | UnsafeConfiguration::Mismatch { .. }
        | UnsafeConfiguration::TooMany { .. }
        | UnsafeConfiguration::Missed { .. }
        | UnsafeConfiguration::Hidden { .. } => Problem::at(path, problem.to_string()),
    })
}

pub(crate) fn check_shards(path: &str, shards: NonZeroU32) -> Result<(), Problem> {
    let most = ProposerActor::MAX_SHARDS;
    match shards.get() <= most {
        true => Ok(()),
        false => {
            Err(Problem::at(path, format!("{shards} event loops are too many; use 1 to {most}")))
        }
    }
}

fn check_load(load: &LoadActor) -> Result<(), Problem> {
    let path = "actors.load.endpoints";
    if load.endpoints.is_empty() {
        let message = "is empty; give at least one \"NODE\": \"http://HOST:PORT\"";
        return Err(Problem::at(path, message));
    }
    names::check_keys(path, load.endpoints.keys())
}
