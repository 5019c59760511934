//! Finds out which of a member's peers are running, and which cluster each belongs to.
//!
//! A starting node uses this to report its progress, and to explain why it has no quorum. A peer
//! that does not respond to a call is probed further, to tell a stopped process from a network
//! problem or a rejection.

use std::io::ErrorKind::ConnectionRefused;

use caspaxos::AcceptorId;
use futures::future::join_all;
use health::{PeerState, Start};
use identity::ClusterId;
use net::dns::ConnectError;
use os::address::HttpUrl;
use peer::{DiscoveryClient, FOUNDING_PATH};
use raft::Replica;
use raft::bootstrap::etcd::agreement::{Candidate, PeerStatus};
use service::node::context::Context;
use tokio::time::timeout;

use crate::frontend::health::quorum_timeout;
use crate::operations::{AcceptorAdmin, Location};

const NO_RESPONSE: &str = "it does not respond to this member";

/// Returns the URL and the state of each other voter in a Raft cluster.
pub async fn survey_replicas(
    inquirer: &DiscoveryClient,
    replica: &Replica,
) -> Vec<(String, PeerState)> {
    let peers = replica.identify_voters().await.into_iter().map(async |(url, response)| {
        let state = match (response, url.parse()) {
            (Some(identity), _) => responding(identity.cluster),
            (None, Ok(url)) => probe_peer(inquirer, &url, None).await,
            (None, Err(_)) => PeerState::Unreachable,
        };
        (url, state)
    });
    join_all(peers).await
}

/// Asks the acceptors of a CASPaxos cluster. Sets only `peers` and `cluster` in the result.
pub async fn survey_acceptors(
    inquirer: &DiscoveryClient,
    admin: &AcceptorAdmin,
    own: Option<&AcceptorId>,
) -> Start {
    let configuration = admin.configuration();
    let statuses = join_all(configuration.acceptors().map(async |id| {
        let status = timeout(quorum_timeout(admin.context()), admin.status(id.clone(), None)).await;
        (id, status.ok().flatten())
    }));
    let statuses = statuses.await;
    // Take the cluster ID from this node's acceptor. If that is not a member, the node has no data
    // that could differ from the others', so any acceptor's ID will do.
    let is_member = configuration.acceptors().any(|id| Some(id) == own);
    let mut holders = statuses.iter().filter(|(id, _)| !is_member || Some(*id) == own);
    let cluster = holders.find_map(|(_, status)| Some(status.as_ref()?.cluster?.to_string()));
    let peers = statuses.iter().filter(|(id, _)| Some(*id) != own).map(async |(id, status)| {
        let location = admin.location(&configuration, id);
        let state = match (status, &location) {
            (Some(status), _) => responding(status.cluster),
            (None, Some(Location::Peer(url))) => probe_peer(inquirer, url, None).await,
            (None, Some(Location::Redis { address, .. })) => {
                probe_port(&inquirer.context, &address.host, address.port, NO_RESPONSE.into()).await
            }
            (None, None) => PeerState::Unreachable,
        };
        (location.map_or(id.to_string(), |it| it.to_string()), state)
    });
    Start { cluster, peers: join_all(peers).await, ..Start::default() }
}

/// Probes a peer listener by asking for its bootstrap status. Only `gryadka-etcd`, the drop-in
/// replacement for etcd, responds to this, even before it has a cluster. For other peers, the probe
/// shows why calls fail. `me` describes this member if it has no cluster yet, so that a peer with
/// conflicting bootstrap settings is reported as rejecting it.
pub async fn probe_peer(
    inquirer: &DiscoveryClient,
    url: &HttpUrl,
    me: Option<&Candidate>,
) -> PeerState {
    let why = match timeout(quorum_timeout(&inquirer.context), inquirer.get(url, FOUNDING_PATH, ""))
        .await
    {
        Ok(Ok((status, body))) => match serde_json::from_slice(&body) {
            Ok(PeerStatus::Running { cluster, .. }) => return responding(cluster),
            Ok(PeerStatus::Candidate(other))
                if let Some(why) = me.and_then(|me| me.difference(&other)) =>
            {
                why.into()
            }
            Ok(_) => return PeerState::Empty,
            Err(_) if status.as_u16() == 404 => NO_RESPONSE.into(),
            Err(_) => status.to_string(),
        },
        Ok(Err(why)) => why,
        Err(_) => NO_RESPONSE.into(),
    };
    probe_port(&inquirer.context, url.host(), url.port(), why).await
}

/// Classifies a peer whose call failed with `why`, by trying a plain connection to its port.
async fn probe_port(context: &Context, host: &str, port: u16, why: String) -> PeerState {
    let limit = quorum_timeout(context);
    match timeout(limit, net::dns::connect(host, port, limit)).await {
        Ok(Ok(_)) => PeerState::Rejecting(why),
        Ok(Err(ConnectError::Io(error))) if error.kind() == ConnectionRefused => PeerState::Stopped,
        _ => PeerState::Unreachable,
    }
}

fn responding(cluster: Option<ClusterId>) -> PeerState {
    cluster.map_or(PeerState::Empty, |id| PeerState::Member(id.to_string()))
}
