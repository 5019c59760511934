//! Checks that a node's certificate has the usages and host names that its deployment needs.
//!
//! The *deployment* is the node's settings. A `Purpose` is the usage that is needed: `Client` only
//! calls nodes, `Server` only serves clients, and `Peer` both calls and serves other nodes. A
//! replica that starts as the only member may use a `Server` certificate until it gains members.

use std::net::IpAddr;

use config::Deployment;
use net::tls::{Purpose, Tls, TlsError};

/// Whether the node runs only a Raft replica that is the sole initial member, and so calls no peer.
pub fn starts_alone(deployment: &Deployment) -> bool {
    let actors = &deployment.actors;
    let is_sole_member =
        actors.raft.as_ref().is_some_and(|raft| raft.members.len() == 1 && !raft.join);
    is_sole_member && actors.acceptor.is_none() && actors.proposer.is_none()
}

/// The usage that the node's certificate must allow at startup.
pub fn purpose(deployment: &Deployment) -> Purpose {
    let listen = &deployment.listen;
    if starts_alone(deployment) {
        Purpose::Server
    } else if listen.peer.is_some()
        || deployment.actors.proposer.is_some() && !deployment.peers.is_empty()
    {
        Purpose::Peer
    } else if listen.client.or(listen.admin).is_some() {
        Purpose::Server
    } else {
        Purpose::Client
    }
}

/// The node names that a deployment lists.
pub fn node_names(deployment: &Deployment) -> Vec<String> {
    let Deployment { cluster, node, peers, clients, actors, .. } = deployment;
    let mut names: Vec<_> = peers.keys().chain(clients.keys()).chain([node]).cloned().collect();
    // `raftkv` is the cluster name of members that are configured by raftexample's flags. Such a
    // member is named after its binary and its ID.
    if let ("raftkv", Some(raft)) = (cluster.as_str(), &actors.raft) {
        for program in ["raftkvd", "raftexample"] {
            names.extend(raft.members.keys().map(|id| format!("{program}-{id}")));
        }
    }
    names
}

/// Verifies the certificate for a node called `name`, now and on every reload. Returns warnings.
///
/// If the certificate lacks an advertised host that peers do not dial, that is only a warning:
/// clients may use a name that the deployment does not know. A node with peers rejects a renewal
/// that drops one of the advertised hosts.
pub fn require(tls: &Tls, deployment: &Deployment, name: &str) -> Result<Vec<String>, TlsError> {
    if !starts_alone(deployment) {
        return require_for(purpose(deployment), tls, deployment, name);
    }
    require_for(Purpose::Peer, tls, deployment, name).or_else(|_| {
        let mut warnings = require_for(Purpose::Server, tls, deployment, name)?;
        warnings.push(peer_requirement(deployment, name));
        Ok(warnings)
    })
}

/// Verifies that a replica that [started alone](starts_alone) can have other members, now and on
/// every reload.
pub fn require_for_members(tls: &Tls, deployment: &Deployment) -> Result<(), String> {
    let name = &deployment.node;
    let required = require_for(Purpose::Peer, tls, deployment, name).map(drop);
    required.map_err(|error| format!("{} ({error})", peer_requirement(deployment, name)))
}

fn peer_requirement(deployment: &Deployment, name: &str) -> String {
    let host = dialed_host(deployment).map_or_default(|host| format!(" and {host}"));
    format!(
        "to have other members, this node needs a certificate from the trusted CA with \
         extendedKeyUsage=serverAuth,clientAuth and with {name}{host} in subjectAltName; it \
         loads a new one without a restart"
    )
}

fn require_for(
    purpose: Purpose,
    tls: &Tls,
    deployment: &Deployment,
    name: &str,
) -> Result<Vec<String>, TlsError> {
    let urls = [deployment.peer_url(), deployment.client_url(), deployment.admin_url()];
    let hosts = urls.iter().flatten().map(|url| url.host().to_owned());
    // Require only the advertised hosts that the certificate already has. That cannot fail now, but
    // for `Peer` the TLS layer remembers `names`, and rejects a reload that lacks one.
    let (mut names, mut missing): (Vec<_>, Vec<_>) = hosts.partition(|host| tls.has_name(host));
    if purpose == Purpose::Peer {
        names.push(name.to_owned());
        names.extend(dialed_host(deployment));
    }
    tls.require(purpose, names)?;
    missing.sort();
    missing.dedup();
    let warning =
        |host| format!("the certificate lacks {host}; clients using that address will reject it");
    Ok(missing.iter().map(warning).collect())
}

/// The host by which peers reach this node. `None` if they may use a DNS name that it cannot know.
///
/// A Raft replica finds its own URL in the member list, and the `host` setting states the host
/// outright. Otherwise, if this node listens on one address and lists all its peers by IP address,
/// they are assumed to list it by that address too.
fn dialed_host(deployment: &Deployment) -> Option<String> {
    let uses_addresses = !deployment.listen.peer?.ip().is_unspecified()
        && !deployment.peers.is_empty()
        && deployment.peers.values().all(|url| url.host().parse::<IpAddr>().is_ok());
    let is_known = uses_addresses || deployment.actors.raft.is_some() || deployment.host.is_some();
    deployment.peer_url().filter(|_| is_known).map(|url| url.host().to_owned())
}
