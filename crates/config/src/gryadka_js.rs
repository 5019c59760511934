//! Reads the proposer file of Gryadka JS, the original JavaScript implementation. It is one flat
//! object with an ID instead of a name, and all acceptors are in Redis.

use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroU32;

use caspaxos::AcceptorId;
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::address::{self, RedisAddress};
use super::deployment::actors::{
    AcceptorLocation, AcceptorRef, Actors, ProposerActor, QuorumSizes,
};
use super::deployment::garbage_collection::CollectionSettings;
use super::deployment::listen::Listen;
use super::deployment::names::RawProposerId;
use super::deployment::validation::{check_acceptors, check_quorum};
use super::deployment::{Deployment, ORIGINAL_CLUSTER, names};
use super::error::Problem;
use super::json;

/// The address that a Gryadka JS proposer listens on, unless its file has a `host`.
pub(super) const DEFAULT_HOST: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object that describes a proposer")]
struct FlatProposer {
    id: RawProposerId,
    #[serde(default, deserialize_with = "address::ip")]
    host: Option<IpAddr>,
    #[serde(deserialize_with = "address::port")]
    port: u16,
    quorum: QuorumSizes,
    acceptors: Vec<FlatAcceptor>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with storage")]
struct FlatAcceptor {
    storage: RedisAddress,
    #[serde(default, rename = "isTransient")]
    is_transient: bool,
    /// Gryadka JS's hash of its accept script. Ignored, because acceptors load their own scripts.
    #[serde(rename = "accept")]
    _accept: Option<IgnoredAny>,
    /// Gryadka JS's hash of its prepare script, which is ignored too.
    #[serde(rename = "prepare")]
    _prepare: Option<IgnoredAny>,
}

/// Reads a flat proposer file. Proposer 0 becomes node `p0`, an acceptor's ID is its address, and
/// the node has only a client listener.
pub(super) fn read_proposer(text: &[u8]) -> Result<Deployment, Problem> {
    let FlatProposer { id: given, host, port, quorum, acceptors } = json::parse(text)?;
    let node = if given.is_number { format!("p{}", given.id) } else { given.id.to_string() };
    names::check(&node).map_err(|message| Problem::at("id", message))?;
    let acceptors = acceptors.into_iter().enumerate().map(|(index, it)| named(index, it));
    let acceptors = acceptors.collect::<Result<Vec<_>, Problem>>()?;
    check_acceptors("acceptors", &acceptors)?;
    let proposer = ProposerActor {
        id: given.id,
        acceptors,
        quorum,
        shards: NonZeroU32::MIN,
        collection: CollectionSettings::default(),
    };
    check_quorum("quorum", &proposer.configuration(), quorum)?;
    let client = SocketAddr::new(host.unwrap_or(DEFAULT_HOST), port);
    let mut deployment = Deployment {
        listen: Listen { client: Some(client), ..Listen::default() },
        // Gryadka JS has no authentication, and its file has no field for it.
        insecure: true,
        actors: Actors { proposer: Some(proposer), ..Actors::default() },
        ..Deployment::new(ORIGINAL_CLUSTER, &node)
    };
    deployment.fill_in();
    deployment.check()?;
    Ok(deployment)
}

fn named(index: usize, acceptor: FlatAcceptor) -> Result<AcceptorRef, Problem> {
    let FlatAcceptor { storage, is_transient, .. } = acceptor;
    let id = format!("{}:{}", storage.host, storage.port);
    names::check(&id)
        .map_err(|message| Problem::at(format!("acceptors[{index}].storage"), message))?;
    let place = AcceptorLocation::Redis { storage, is_transient };
    Ok(AcceptorRef { id: AcceptorId::from(id.as_str()), place })
}
